# This headless service gives each pod a DNS name. It also publishes pods that are not ready, because the pods must find
# each other before they can become ready.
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
