{{- if .Values.tls.certManager.enabled -}}
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: {{ .Release.Name }}-server
  labels: {{- include "vertebra.labels" . | nindent 4 }}
spec:
  secretName: {{ .Release.Name }}-server-tls
  issuerRef: {{ toJson .Values.tls.certManager.serverIssuer }}
  privateKey: {algorithm: ECDSA, rotationPolicy: Always}
  usages: [digital signature, server auth]
  dnsNames:
    - {{ include "vertebra.host" . }}
    - "*.{{ include "vertebra.nodeDomain" . }}"
    - localhost # for kubectl port-forward
    {{- range .Values.tls.certManager.dnsNames }}
    - {{ quote . }}
    {{- end }}
{{- range until (int .Values.nodes) }}
{{- $node := printf "%s-%d" $.Release.Name . }}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: {{ $node }}
  labels: {{- include "vertebra.labels" $ | nindent 4 }}
spec:
  secretName: {{ $node }}-tls
  issuerRef: {{ toJson $.Values.tls.certManager.nodeIssuer }}
  privateKey: {algorithm: ECDSA, rotationPolicy: Always}
  usages: [digital signature, server auth, client auth]
  commonName: {{ $node }}
  uris: ["vertebra://node/{{ $node }}"]
{{- end }}
{{- end }}
