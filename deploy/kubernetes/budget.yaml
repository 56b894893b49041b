# By default, reads and writes need two of three replicas, so only one pod may be evicted at a time.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: cartwheel
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app.kubernetes.io/name: cartwheel}
