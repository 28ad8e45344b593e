{{- define "vertebra.labels" -}}
app.kubernetes.io/name: vertebra
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{/* The labels of the nodes' pods. The backup Job's pod must not match them. */}}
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
