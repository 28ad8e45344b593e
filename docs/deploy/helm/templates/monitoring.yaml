{{- if .Values.monitoring.enabled -}}
{{- $labels := merge (include "vertebra.labels" . | fromYaml) .Values.monitoring.labels -}}
{{- $namespace := .Values.monitoring.namespace | default .Release.Namespace -}}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ .Release.Name }}
  labels: {{- toYaml $labels | nindent 4 }}
spec:
  selector:
    matchLabels: {{- include "vertebra.selector" . | nindent 6 }}
  endpoints:
    - port: monitor
      interval: {{ .Values.monitoring.interval }}
      # Some metrics have a label "service", which Prometheus would otherwise replace with the name of the Service.
      honorLabels: true
      relabelings:
        - {targetLabel: job, replacement: {{ quote .Values.monitoring.job }}}
        - {targetLabel: namespace, replacement: {{ quote $namespace }}}
        # A pod's address changes at every restart, but its name does not.
        - {targetLabel: instance, sourceLabels: [__meta_kubernetes_pod_name]}
{{- if .Values.monitoring.rules }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ .Release.Name }}
  labels: {{- toYaml $labels | nindent 4 }}
{{- /* absent has only the labels that its selector names, and would be satisfied by another cluster's targets. */}}
{{- $own := printf "absent(up{job=%q,namespace=%q})" .Values.monitoring.job $namespace }}
spec: {{- .Files.Get "alerts.yaml" | replace `absent(up{job=~"vertebra.*"})` $own | nindent 2 }}
{{- end }}
{{- end }}
