# This service routes clients to the nodes that are ready.
apiVersion: v1
kind: Service
metadata:
  name: cartwheel
spec:
  selector: {app.kubernetes.io/name: cartwheel}
  ports:
    - {name: https, port: 8098, targetPort: https}
