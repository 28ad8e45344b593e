{{/*
The settings that the chart controls. Gossip needs an IP address, and DNS may still return the pod's previous one, so
it comes from the pod's status. The brackets are valid for both IPv4 and IPv6.
*/}}
{{- define "vertebra.ownSettings" -}}
{{- $seeds := prepend .Values.join (include "vertebra.firstNodes" (dict "root" . "port" 7946)) -}}
node-id: $(POD_NAME)
dc: {{ if .Values.dataCentreLabel }}$(POD_ZONE){{ else }}{{ quote .Values.dataCentre }}{{ end }}
data: /data/node
certs: /certs
http: 0.0.0.0:8080
grpc: 0.0.0.0:9090
admin: 0.0.0.0:7070
monitor: 0.0.0.0:7071
peer: 0.0.0.0:7080
gossip: 0.0.0.0:7946
advertise-peer: $(POD_NAME).{{ include "vertebra.nodeDomain" . }}:7080
advertise-grpc: $(POD_NAME).{{ include "vertebra.nodeDomain" . }}:9090
advertise-gossip: "[$(POD_IP)]:7946"
join: {{ toJson $seeds }}
bootstrap-expect: {{ if include "vertebra.joinsOnly" . }}0{{ else }}{{ .Values.bootstrapExpect }}{{ end }}
public-url: {{ .Values.publicURLs | default (printf "https://%s:8080" (include "vertebra.host" .)) | toJson }}
drain-period: {{ .Values.drainSeconds }}s
stop-wait: {{ int .Values.stopWaitSeconds }}s
{{- with .Values.clockServers }}
clock-server: {{ toJson . }}
{{- end }}
{{- if .Values.clocksCountPauses }}
clocks-count-pauses: true
{{- end }}
{{- if .Values.encryption.secretName }}
encryption-key-file: /encryption/keys
{{- end }}
{{- end }}

{{/* A node's environment. */}}
{{- define "vertebra.env" -}}
- name: POD_NAME
  valueFrom: {fieldRef: {fieldPath: metadata.name}}
- name: POD_IP
  valueFrom: {fieldRef: {fieldPath: status.podIP}}
{{- with .Values.dataCentreLabel }}
- name: POD_ZONE
  valueFrom: {fieldRef: {fieldPath: "metadata.labels['{{ . }}']"}}
{{- end }}
{{- if not (hasKey .Values.settings "cores") }}
- name: VERTEBRA_CORES
  valueFrom: {resourceFieldRef: {resource: requests.cpu}}
{{- end }}
{{- include "vertebra.bucketEnv" . }}
{{- $settings := include "vertebra.ownSettings" . | fromYaml }}
{{- range $name, $value := .Values.settings }}
  {{- if hasKey $settings $name }}{{ fail (printf "settings.%s is set by the chart" $name) }}{{ end }}
  {{- /* toJson keeps a large number out of scientific notation. */}}
  {{- $_ := set $settings $name (ternary (toJson $value) $value (kindIs "float64" $value)) }}
{{- end }}
{{- if not (hasKey $settings "prescribers-ca") }}
  {{- $_ := set $settings "prescribers-ca" "/certs/prescribers-ca.pem" }}
{{- end }}
{{- if not (hasKey $settings "prescribers-crl") }}
  {{- $_ := set $settings "prescribers-crl" "/certs/prescribers-crl.pem" }}
{{- end }}
{{- range $name, $value := $settings }}
- name: VERTEBRA_{{ $name | upper | replace "-" "_" }}
  value: {{ join "," $value | quote }}
{{- end }}
{{- end }}
