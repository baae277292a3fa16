{{- with .Values.apply }}
# A Secret, because the file may have passwords.
apiVersion: v1
kind: Secret
metadata:
  name: {{ include "asterias.name" $ }}-apply
  {{- include "asterias.metadata" $ | nindent 2 }}
data:
  apply.toml: {{ b64enc . }}
{{- end }}
