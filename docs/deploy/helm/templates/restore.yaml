{{- if .Values.restore.archive -}}
{{- if .Values.offline.args }}{{ fail "restore.archive and offline.args cannot both be set" }}{{ end }}
{{- $centres := deepCopy (.Values.restore.nodes | default dict) }}
{{- if not $centres }}
  {{- if or .Values.join .Values.dataCentreLabel }}
    {{- fail "with join or dataCentreLabel, restore.nodes must give the data centre of every node in all releases" }}
  {{- end }}
  {{- range until (int .Values.nodes) }}
    {{- $_ := set $centres (printf "%s-%d" $.Release.Name .) $.Values.dataCentre }}
  {{- end }}
{{- end }}
{{- $list := list }}
{{- range $name, $centre := $centres }}{{ $list = append $list (printf "%s=%s" $name $centre) }}{{ end }}
{{- $args := list "backup" "restore" .Values.restore.archive "--data=/data/node" (print "--nodes=" (join "," $list)) }}
{{- if .Values.encryption.secretName }}
  {{- $flag := ternary "--new-encryption-key-file" "--encryption-key-file" (not (empty .Values.restore.unencrypted)) }}
  {{- $args = append $args (print $flag "=/encryption/keys") }}
{{- end }}
{{- $args = concat $args (.Values.restore.args | default list) }}
{{- range $i := until (int .Values.nodes) }}
{{- $node := printf "%s-%d" $.Release.Name $i }}
{{- $centre := get $centres $node }}
{{- if or (not $centre) (and (not $.Values.dataCentreLabel) (ne $centre $.Values.dataCentre)) }}
  {{- fail (printf "restore.nodes must put %s in its data centre" $node) }}
{{- end }}
{{- $values := deepCopy $.Values }}
{{- with $.Values.dataCentreLabel }}{{ $_ := set $values.nodeSelector . $centre }}{{ end }}
---
# Restores one node's shards. A volume may be tied to the machine or zone of its first pod, so the Jobs are spread as the
# nodes will be.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $node }}-restore-{{ $.Release.Revision }}
  labels: {{- include "vertebra.labels" $ | nindent 4 }}
spec:
  backoffLimit: 10 # each attempt continues the previous one
  template:
    metadata:
      labels:
        {{- include "vertebra.labels" $ | nindent 8 }}
        app.kubernetes.io/component: restore
    spec:
      {{- include "vertebra.pod" (dict "Values" $values) | nindent 6 }}
      restartPolicy: Never
      {{- if not $.Values.shareMachines }}
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels:
                  {{- include "vertebra.labels" $ | nindent 18 }}
                  app.kubernetes.io/component: restore
      {{- end }}
      topologySpreadConstraints:
        {{- range $key, $policy := $.Values.topologySpread }}
        - topologyKey: {{ $key }}
          whenUnsatisfiable: {{ $policy }}
          maxSkew: 1
          nodeTaintsPolicy: Honor
          labelSelector:
            matchLabels:
              {{- include "vertebra.labels" $ | nindent 14 }}
              app.kubernetes.io/component: restore
        {{- end }}
      containers:
        - name: restore
          args: {{ append $args (print "--node-id=" $node) | toJson }}
          env: {{- include "vertebra.bucketEnv" $ | nindent 12 }}
          {{- include "vertebra.dataContainer" $ | nindent 10 }}
      volumes:
        {{- include "vertebra.volumes" $ | nindent 8 }}
        - name: data
          persistentVolumeClaim: {claimName: data-{{ $node }}}
{{- include "vertebra.missingClaim" (dict "root" $ "name" (print "data-" $node)) }}
{{- end }}
{{- end }}
