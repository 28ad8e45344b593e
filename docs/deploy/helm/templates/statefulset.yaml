{{- include "vertebra.checkBootstrap" . -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ .Release.Name }}
  labels: {{- include "vertebra.labels" . | nindent 4 }}
spec:
  serviceName: {{ .Release.Name }}-nodes
  replicas: {{ .Values.nodes }}
  # No node is ready until a majority is running, so they must start together. Updates still go one at a time.
  podManagementPolicy: Parallel
  updateStrategy: {type: RollingUpdate}
  minReadySeconds: 30
  selector:
    matchLabels: {{- include "vertebra.selector" . | nindent 6 }}
  template:
    metadata:
      labels: {{- include "vertebra.selector" . | nindent 8 }}
      annotations: {{ toJson .Values.podAnnotations }}
    spec:
      {{- include "vertebra.pod" . | nindent 6 }}
      priorityClassName: {{ quote .Values.priorityClassName }}
      terminationGracePeriodSeconds: {{ add .Values.drainSeconds 30 }}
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
          {{- include "vertebra.container" . | nindent 10 }}
          args: [serve]
          env: {{- include "vertebra.env" . | nindent 12 }}
          {{- with .Values.backup.credentialsSecretName }}
          envFrom:
            - secretRef: {name: {{ quote . }}}
          {{- end }}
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
          resources: {{ toJson .Values.resources }}
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: tmp, mountPath: /tmp}
            - {name: certs, mountPath: /certs, readOnly: true}
            {{- if .Values.encryption.secretName }}
            - {name: encryption, mountPath: /encryption, readOnly: true}
            {{- end }}
            {{- range .Values.extraVolumeMounts }}
            - {{ toJson . }}
            {{- end }}
      volumes:
        - {name: tmp, emptyDir: {}}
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
        {{- with .Values.encryption.secretName }}
        - name: encryption
          secret: {secretName: {{ quote . }}, defaultMode: 288}
        {{- end }}
        {{- range .Values.extraVolumes }}
        - {{ toJson . }}
        {{- end }}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests: {storage: {{ .Values.storage.size }}}
