{{- if .Values.monitoring.enabled -}}
{{- $labels := merge (include "vertebra.labels" . | fromYaml) .Values.monitoring.labels -}}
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
        # A pod's address changes at every restart, but its name does not.
        - {targetLabel: instance, sourceLabels: [__meta_kubernetes_pod_name]}
{{- if .Values.monitoring.rules }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ .Release.Name }}
  labels: {{- toYaml $labels | nindent 4 }}
spec: {{- .Files.Get "alerts.yaml" | nindent 2 }}
{{- end }}
{{- end }}
