{{- $ports := include "asterias.ports" . | fromYaml -}}
# For clients. It leads only to nodes that are ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "asterias.name" . }}
  {{- include "asterias.metadata" . | nindent 2 }}
  annotations: {{ toJson .Values.service.annotations }}
spec:
  type: {{ .Values.service.type }}
  selector:
    {{- include "asterias.selector" . | nindent 4 }}
  ports:
    {{- range $name, $port := omit $ports "peer" }}
    - {name: {{ $name }}, port: {{ $port }}}
    {{- if eq $name "dns" }}
    - {name: dns-udp, port: {{ $port }}, protocol: UDP}
    {{- end }}
    {{- end }}
---
# Gives each pod its name. A node becomes ready only after the others have found it by that name.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "asterias.name" . }}-nodes
  {{- include "asterias.metadata" . | nindent 2 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    {{- include "asterias.selector" . | nindent 4 }}
  ports:
    - {name: peer, port: {{ $ports.peer }}}
    - {name: http, port: {{ $ports.http }}}
{{- if (.Values.proxy).enabled }}
---
# For the public. It has none of the ports of the data.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "asterias.name" . }}-proxy
  {{- include "asterias.metadata" . | nindent 2 }}
  annotations: {{ toJson (.Values.proxy.annotations | default dict) }}
spec:
  type: {{ .Values.proxy.type | default "LoadBalancer" }}
  selector:
    {{- include "asterias.selector" . | nindent 4 }}
  ports:
    - {name: http, port: 80, targetPort: {{ .Values.proxy.httpTarget | default $ports.proxy }}}
    - {name: https, port: 443, targetPort: {{ .Values.proxy.httpsTarget | default $ports.proxy }}}
{{- end }}
