{{- $name := include "asterias.name" . -}}
# The first pod adds profile, password, ca.crt and join-token. Like the volumes, the Secret outlives
# the release.
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  {{- include "asterias.metadata" . | nindent 2 }}
  annotations:
    helm.sh/resource-policy: keep
data:
  # The nodes that found the cluster. It is not in the pods, so that scaling does not restart them.
  nodes: {{ max 1 (min 7 .Values.replicas) | toString | b64enc }}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $name }}
  {{- include "asterias.metadata" . | nindent 2 }}
  annotations: {{ toJson ((.Values.serviceAccount).annotations | default dict) }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $name }}
  {{- include "asterias.metadata" . | nindent 2 }}
rules:
  - apiGroups: [""]
    resources: [secrets]
    resourceNames: [{{ $name }}]
    verbs: [get, patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $name }}
  {{- include "asterias.metadata" . | nindent 2 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}}
subjects:
  - {kind: ServiceAccount, name: {{ $name }}, namespace: {{ .Release.Namespace | quote }}}
