{{- if and .Values.backup.archive (not (include "vertebra.stopped" .)) -}}
# The cluster takes its own backups and ships its log between them, so this Job only stores the schedule.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ .Release.Name }}-backup
  labels: {{- include "vertebra.labels" . | nindent 4 }}
  annotations:
    helm.sh/hook: post-install,post-upgrade
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  backoffLimit: 10 # the command fails until the cluster has formed
  template:
    metadata:
      labels: {{- include "vertebra.labels" . | nindent 8 }}
    spec:
      {{- include "vertebra.pod" . | nindent 6 }}
      restartPolicy: Never
      containers:
        - name: schedule
          {{- include "vertebra.container" . | nindent 10 }}
          args:
            - backup
            - schedule
            - {{ quote .Values.backup.archive }}
            - --every={{ .Values.backup.every }}
            - --keep={{ .Values.backup.keep }}
            - --admin={{ include "vertebra.firstNodes" (dict "root" . "port" 7070) }}
            - --certs=/certs
          resources:
            requests: {cpu: 100m, memory: 128Mi}
            limits: {memory: 512Mi}
          volumeMounts:
            - {name: operator, mountPath: /certs, readOnly: true}
      volumes:
        - name: operator
          secret:
            secretName: {{ .Values.backup.operatorSecretName | default (print .Release.Name "-operator") | quote }}
            defaultMode: 288 # 0440
{{- end }}
