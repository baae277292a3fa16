{{/* With `helm upgrade --reuse-values`, the values that an earlier chart lacked are missing. So the
templates repeat their defaults. */}}

{{/* Short enough for the suffixes that Kubernetes adds to the name of a StatefulSet. */}}
{{- define "asterias.name" -}}
{{- $name := .Release.Name -}}
{{- if not (contains "asterias" $name) }}{{ $name = printf "%s-asterias" $name }}{{ end -}}
{{- $name | trunc 52 | trimSuffix "-" -}}
{{- end -}}

{{- define "asterias.selector" -}}
app.kubernetes.io/name: asterias
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end -}}

{{- define "asterias.metadata" -}}
namespace: {{ .Release.Namespace | quote }}
labels:
  {{- include "asterias.selector" . | nindent 2 }}
  app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
  app.kubernetes.io/managed-by: {{ .Release.Service }}
{{- end -}}

{{/* The domain below which each pod has its stable name. */}}
{{- define "asterias.domain" -}}
{{ include "asterias.name" . }}-nodes.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end -}}

{{/* The settings that all nodes share, as YAML. */}}
{{- define "asterias.settings" -}}
{{- $name := include "asterias.name" . -}}
{{- $settings := deepCopy .Values.settings -}}
{{- range list "data" "advertise" "join" "join-token" "replace" "http-names" -}}
  {{- if hasKey $settings . -}}
    {{- fail (printf "The chart sets settings.%s itself. Host names go into service.names" .) -}}
  {{- end -}}
{{- end -}}

{{- $joins := list -}}
{{- range until (int (max 1 (min 3 .Values.replicas))) -}}
  {{- $port := int (get $settings "peer-port") -}}
  {{- $joins = append $joins (printf "%s-%d.%s:%d" $name . (include "asterias.domain" $) $port) -}}
{{- end -}}
{{- $_ := set $settings "join" (join "," $joins) -}}

{{- $long := printf "%s.%s" $name .Release.Namespace -}}
{{- $full := printf "%s.svc.%s" $long .Values.clusterDomain -}}
{{- $names := concat (list $name $long (printf "%s.svc" $long) $full) .Values.service.names -}}
{{- $_ = set $settings "http-names" (join "," $names) -}}

{{- if .Values.apply -}}
  {{- $_ = set $settings "apply" "/run/apply/apply.toml" -}}
{{- end -}}

{{- if and (.Values.proxy).enabled (not (get $settings "proxy-port")) -}}
  {{- $_ = set $settings "proxy-port" 8000 -}}
{{- end -}}

{{- if .Values.postgresql.enabled -}}
  {{- $why := "Set postgresql.podNetwork to the network of the pods, such as 10.244.0.0/16" -}}
  {{- $own := dict "jobs" true "sql-port" 5432 "sql-read-port" 5442 -}}
  {{- $_ = set $own "check-networks" (required $why .Values.postgresql.podNetwork) -}}
  {{- $settings = mergeOverwrite $own $settings -}}
{{- end -}}
{{- toYaml $settings -}}
{{- end -}}

{{/* The open ports, as YAML that maps names to numbers. A name may have 15 characters. */}}
{{- define "asterias.ports" -}}
{{- range $setting, $port := include "asterias.settings" . | fromYaml }}
{{- if and (hasSuffix "-port" $setting) $port }}
{{ trimSuffix "-port" $setting }}: {{ int $port }}
{{- end }}
{{- end }}
{{- end -}}

{{/* Kubernetes would refuse another size midway through an upgrade, and without the way out. */}}
{{- define "asterias.checkSize" -}}
{{- $name := include "asterias.name" . -}}
{{- $size := toString .Values.storage.size -}}
{{- $running := lookup "apps/v1" "StatefulSet" .Release.Namespace $name -}}
{{- $before := dig "metadata" "annotations" "asterias/storage-size" $size $running -}}
{{- if ne $before $size -}}
  {{- $kubectl := printf "kubectl -n %s" .Release.Namespace -}}
  {{- $labels := printf "app.kubernetes.io/name=asterias,app.kubernetes.io/instance=%s" .Release.Name -}}
  {{- $patch := printf `{"spec":{"resources":{"requests":{"storage":%q}}}}` $size -}}
  {{- fail (join "\n  " (list
    (printf "storage.size was %s. Volumes cannot shrink. To grow them while the pods run, use these commands, and then upgrade again:" $before)
    (printf "%s get pvc -l %s -o name | grep /data- | xargs %s patch -p '%s'" $kubectl $labels $kubectl $patch)
    (printf "%s delete statefulset %s --cascade=orphan" $kubectl $name))) -}}
{{- end -}}
{{- end -}}

{{/* An update begins at the pod with the highest number, even if one with a lower number is down. */}}
{{- define "asterias.checkPods" -}}
{{- $name := include "asterias.name" . -}}
{{- $running := lookup "apps/v1" "StatefulSet" .Release.Namespace $name -}}
{{- $count := int (min .Values.replicas (dig "spec" "replicas" 0 $running)) -}}
{{- $allReady := ge (int (dig "status" "readyReplicas" 0 $running)) (int (dig "spec" "replicas" 0 $running)) -}}
{{- if not (or $allReady (.Values.update).force) -}}
  {{- $down := "" -}}
  {{- range until $count -}}
    {{- $pod := printf "%s-%d" $name . -}}
    {{- $isReady := false -}}
    {{- range dig "status" "conditions" list (lookup "v1" "Pod" $.Release.Namespace $pod) -}}
      {{- if and (eq .type "Ready") (eq .status "True") }}{{ $isReady = true }}{{ end -}}
    {{- end -}}
    {{- if not $isReady -}}
      {{- $down = $pod -}}
    {{- else if $down -}}
      {{- fail (printf "The pod %s is not ready, and an update would first stop %s. Wait until it is ready. If only this update can mend it, add --set update.force=true, and set that back afterwards" $down $pod) -}}
    {{- end -}}
  {{- end -}}
{{- end -}}
{{- end -}}
