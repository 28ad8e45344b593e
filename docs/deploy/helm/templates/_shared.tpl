{{- define "vertebra.labels" -}}
app.kubernetes.io/name: vertebra
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{/* Is not empty while Jobs need the nodes' volumes, so that no node runs. */}}
{{- define "vertebra.stopped" -}}
{{- if or .Values.offline.args .Values.restore.archive }}true{{ end }}
{{- end }}

{{/* The labels of the nodes' pods. The Jobs' pods must not match them. */}}
{{- define "vertebra.selector" -}}
{{ include "vertebra.labels" . }}
app.kubernetes.io/component: node
{{- end }}

{{/* The DNS name of the Service for clients. */}}
{{- define "vertebra.host" -}}
{{ .Release.Name }}.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{/* The DNS domain in which each node has a name. */}}
{{- define "vertebra.nodeDomain" -}}
{{ .Release.Name }}-nodes.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{/*
The addresses of the first three nodes at a port, separated by commas. Later nodes are left out, so that they can meet
only through the existing cluster and cannot form a second one.
*/}}
{{- define "vertebra.firstNodes" -}}
{{- range $i := until (int (min 3 .root.Values.nodes)) -}}
{{ if $i }},{{ end }}{{ $.root.Release.Name }}-{{ $i }}.{{ include "vertebra.nodeDomain" $.root }}:{{ $.port }}
{{- end }}
{{- end }}

{{/* The fields that all pods share. Service links would add VERTEBRA_* variables to the environment. */}}
{{- define "vertebra.pod" -}}
automountServiceAccountToken: false
enableServiceLinks: false
imagePullSecrets: {{ toJson .Values.image.pullSecrets }}
nodeSelector: {{ toJson .Values.nodeSelector }}
tolerations: {{ toJson .Values.tolerations }}
securityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
{{- end }}

{{/* The fields that all containers share. */}}
{{- define "vertebra.container" -}}
image: "{{ .Values.image.repository }}:{{ .Values.image.tag }}"
imagePullPolicy: {{ .Values.image.pullPolicy }}
terminationMessagePolicy: FallbackToLogsOnError
securityContext:
  readOnlyRootFilesystem: true
  allowPrivilegeEscalation: false
  capabilities: {drop: [ALL]}
{{- end }}

{{/* The variable that names the bucket's credentials file. */}}
{{- define "vertebra.bucketEnv" -}}
{{- if .Values.backup.credentialsFileSecretName }}
- {name: AWS_SHARED_CREDENTIALS_FILE, value: /bucket/credentials}
{{- end }}
{{- end }}

{{/* The fields of a container that opens a node's data directory. The caller may append mounts. */}}
{{- define "vertebra.dataContainer" -}}
{{ include "vertebra.container" . }}
{{- with .Values.backup.credentialsSecretName }}
envFrom:
  - secretRef: {name: {{ quote . }}}
{{- end }}
resources: {{ toJson .Values.resources }}
volumeMounts:
  - {name: data, mountPath: /data}
  - {name: tmp, mountPath: /tmp}
  {{- if .Values.encryption.secretName }}
  - {name: encryption, mountPath: /encryption, readOnly: true}
  {{- end }}
  {{- if .Values.backup.credentialsFileSecretName }}
  - {name: bucket, mountPath: /bucket, readOnly: true}
  {{- end }}
  {{- range .Values.extraVolumeMounts }}
  - {{ toJson . }}
  {{- end }}
{{- end }}

{{/* The volumes of such a container, except for its data. */}}
{{- define "vertebra.volumes" -}}
- {name: tmp, emptyDir: {}}
{{- with .Values.encryption.secretName }}
- name: encryption
  secret: {secretName: {{ quote . }}, defaultMode: 288}
{{- end }}
{{- with .Values.backup.credentialsFileSecretName }}
- name: bucket
  secret: {secretName: {{ quote . }}, defaultMode: 288}
{{- end }}
{{- range .Values.extraVolumes }}
- {{ toJson . }}
{{- end }}
{{- end }}

{{/* The claim of the given name, unless it exists. A restore needs an empty volume, which the StatefulSet then uses. */}}
{{- define "vertebra.missingClaim" -}}
{{- if not (lookup "v1" "PersistentVolumeClaim" .root.Release.Namespace .name) }}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: {{ .name }}
  labels: {{- include "vertebra.selector" .root | nindent 4 }}
  annotations: {helm.sh/resource-policy: keep}
spec: {{- include "vertebra.claim" .root | nindent 2 }}
{{- end }}
{{- end }}

{{/* The specification of a node's volume claim. */}}
{{- define "vertebra.claim" -}}
accessModes: [ReadWriteOnce]
{{- with .Values.storage.className }}
storageClassName: {{ quote . }}
{{- end }}
resources:
  requests: {storage: {{ .Values.storage.size }}}
{{- end }}
