# Clients use this Service, which sends them to ready nodes only.
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}
  labels: {{- include "vertebra.labels" . | nindent 4 }}
  annotations: {{ toJson .Values.service.annotations }}
spec:
  type: {{ .Values.service.type }}
  selector: {{- include "vertebra.selector" . | nindent 4 }}
  ports:
    - {name: https, port: 8080, targetPort: https}
    - {name: grpc, port: 9090, targetPort: grpc}
---
# This Service gives each node a DNS name. Nodes must find each other before any of them can become ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}-nodes
  labels: {{- include "vertebra.selector" . | nindent 4 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "vertebra.selector" . | nindent 4 }}
  ports:
    - {name: admin, port: 7070, targetPort: admin}
    - {name: monitor, port: 7071, targetPort: monitor}
    - {name: peer, port: 7080, targetPort: peer}
    - {name: gossip, port: 7946, targetPort: gossip}
    - {name: gossip-udp, port: 7946, targetPort: gossip-udp, protocol: UDP}
