{{- if .Values.offline.args -}}
{{- $claim := printf "data-%s-%d" .Release.Name (int .Values.offline.node) -}}
# Runs a command such as recover or backup restore on a stopped node's volume.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ .Release.Name }}-offline-{{ .Release.Revision }}
  labels: {{- include "vertebra.labels" . | nindent 4 }}
spec:
  backoffLimit: 3 # the command fails until the node has released its data directory
  template:
    metadata:
      labels:
        {{- include "vertebra.labels" . | nindent 8 }}
        app.kubernetes.io/component: offline
    spec:
      {{- include "vertebra.pod" . | nindent 6 }}
      restartPolicy: Never
      containers:
        - name: offline
          args: {{ toJson .Values.offline.args }}
          env: {{- include "vertebra.bucketEnv" . | nindent 12 }}
          {{- include "vertebra.dataContainer" . | nindent 10 }}
      volumes:
        {{- include "vertebra.volumes" . | nindent 8 }}
        - name: data
          persistentVolumeClaim: {claimName: {{ $claim }}}
{{- include "vertebra.missingClaim" (dict "root" . "name" $claim) }}
{{- end }}
