{{- include "vertebra.checkBootstrap" . -}}
{{- include "vertebra.checkUpgrade" . -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ .Release.Name }}
  labels: {{- include "vertebra.labels" . | nindent 4 }}
  annotations:
    vertebra/storage-size: {{ quote .Values.storage.size }}
    vertebra/joins-only: {{ include "vertebra.joinsOnly" . | quote }}
spec:
  serviceName: {{ .Release.Name }}-nodes
  replicas: {{ if include "vertebra.stopped" . }}0{{ else }}{{ .Values.nodes }}{{ end }}
  # No node is ready until a majority is running, so they must start together. Updates still go one at a time.
  podManagementPolicy: Parallel
  # With a partition, a pod that is deleted during a rollout returns with the new revision, which may be its repair.
  updateStrategy: {type: RollingUpdate, rollingUpdate: {partition: 0}}
  minReadySeconds: {{ .Values.minReadySeconds }}
  selector:
    matchLabels: {{- include "vertebra.selector" . | nindent 6 }}
  template:
    metadata:
      labels: {{- include "vertebra.selector" . | nindent 8 }}
      annotations: {{ toJson .Values.podAnnotations }}
    spec:
      {{- include "vertebra.pod" . | nindent 6 }}
      priorityClassName: {{ quote .Values.priorityClassName }}
      # A rollout does not look at the pods below the one that it stops, so the node itself waits until it can stop.
      terminationGracePeriodSeconds: {{ add .Values.stopWaitSeconds .Values.drainSeconds 30 }}
      {{- if not .Values.shareMachines }}
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {{- include "vertebra.selector" . | nindent 18 }}
      {{- end }}
      topologySpreadConstraints:
        {{- range $key, $policy := .Values.topologySpread }}
        - topologyKey: {{ $key }}
          whenUnsatisfiable: {{ $policy }}
          maxSkew: 1
          nodeTaintsPolicy: Honor
          labelSelector:
            matchLabels: {{- include "vertebra.selector" $ | nindent 14 }}
        {{- end }}
      containers:
        - name: vertebra
          args: [serve]
          env: {{- include "vertebra.env" . | nindent 12 }}
          ports:
            - {name: https, containerPort: 8080}
            - {name: grpc, containerPort: 9090}
            - {name: admin, containerPort: 7070}
            - {name: monitor, containerPort: 7071}
            - {name: peer, containerPort: 7080}
            - {name: gossip, containerPort: 7946}
            - {name: gossip-udp, containerPort: 7946, protocol: UDP}
          # /livez responds while the node replays its log or waits for peers, so no startup probe is needed.
          livenessProbe:
            httpGet: {path: /livez, port: monitor}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /readyz, port: monitor}
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 2
          {{- include "vertebra.dataContainer" . | nindent 10 }}
            - {name: certs, mountPath: /certs, readOnly: true}
      volumes:
        {{- include "vertebra.volumes" . | nindent 8 }}
        - name: certs
          projected:
            defaultMode: 288 # 0440, because a node rejects world-readable keys
            sources:
              - secret: {name: {{ .Values.tls.secretName | default (print .Release.Name "-certs") | quote }}}
              {{- if .Values.tls.certManager.enabled }}
              {{- range until (int .Values.nodes) }}
              {{- $node := printf "%s-%d" $.Release.Name . }}
              - secret:
                  name: {{ $node }}-tls
                  items:
                    - {key: tls.crt, path: {{ $node }}.pem}
                    - {key: tls.key, path: {{ $node }}.key}
              - secret:
                  name: {{ $.Release.Name }}-server-tls
                  items:
                    - {key: tls.crt, path: {{ $node }}-server.pem}
                    - {key: tls.key, path: {{ $node }}-server.key}
              {{- end }}
              {{- end }}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec: {{- include "vertebra.claim" . | nindent 8 }}
