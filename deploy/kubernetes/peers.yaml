# Gives each pod its name. No pod is ready before all have found each other, so the names must come first.
apiVersion: v1
kind: Service
metadata:
  name: cartwheel-peers
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app.kubernetes.io/name: cartwheel}
  ports:
    - {name: peer, port: 8099, targetPort: peer}
