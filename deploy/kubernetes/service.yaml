# Leads clients to the nodes that serve.
apiVersion: v1
kind: Service
metadata:
  name: cartwheel
spec:
  selector: {app.kubernetes.io/name: cartwheel}
  ports:
    - {name: https, port: 8098, targetPort: https}
