{{- $defaults := dict "generators" 1 "resources" (dict "requests" (dict "cpu" "2" "memory" "1Gi")) -}}
{{- $bench := merge (deepCopy (.Values.bench | default dict)) $defaults -}}
{{- if $bench.startAt -}}
{{- $count := int $bench.generators -}}
{{- $host := include "vertebra.host" . -}}
{{- /* A Job cannot be changed, so its name depends on everything that could change it. */ -}}
{{- $hash := list .Values .Chart.Version | toJson | sha256sum | trunc 6 -}}
{{- range $index := $bench.indexes | default (until $count) }}
{{- if ge (int $index) $count }}{{ fail "bench.indexes must be below bench.generators" }}{{ end }}
---
# One load generator. Its log ends with its results, which "vertebra bench report" reads.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ trunc 46 $.Release.Name }}-bench-{{ $index }}-{{ $hash }}
  labels: {{- include "vertebra.labels" $ | nindent 4 }}
spec:
  backoffLimit: 0 # a second attempt would miss the common start
  template:
    metadata:
      labels:
        {{- include "vertebra.labels" $ | nindent 8 }}
        vertebra/generator: {{ quote $index }}
    spec:
      {{- include "vertebra.pod" $ | nindent 6 }}
      restartPolicy: Never
      affinity:
        podAntiAffinity: # a generator should not take CPU time from a node
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {{- include "vertebra.selector" $ | nindent 20 }}
      containers:
        - name: generator
          {{- include "vertebra.container" $ | nindent 10 }}
          args:
            - bench
            - run
            - --profile=/bench/profile.json
            - --certs=/bench
            - --allow-remote
            - --http={{ $host }}:8080
            - --grpc={{ $host }}:9090
            - --generator={{ $index }}
            - --generators={{ $count }}
            - --start-at={{ $bench.startAt }}
            - --json=-
            {{- range $bench.args }}
            - {{ quote . }}
            {{- end }}
          env:
            - name: VERTEBRA_DATA_CENTRE
              {{- with $.Values.dataCentreLabel }}
              valueFrom: {fieldRef: {fieldPath: "metadata.labels['{{ . }}']"}}
              {{- else }}
              value: {{ quote $.Values.dataCentre }}
              {{- end }}
          resources: {{ toJson $bench.resources }}
          volumeMounts:
            - {name: bench, mountPath: /bench, readOnly: true}
      volumes:
        - name: bench
          secret:
            secretName: {{ $bench.secretName | default (print $.Release.Name "-bench") | quote }}
            defaultMode: 288 # 0440
{{- end }}
{{- end }}
