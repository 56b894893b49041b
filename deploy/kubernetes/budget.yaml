# Reads and writes need two of three replicas.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: cartwheel
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app.kubernetes.io/name: cartwheel}
