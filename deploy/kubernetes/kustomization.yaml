# Three nodes with TLS and tokens. docs/operations.md, "Kubernetes", makes the secrets.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources: [peers.yaml, service.yaml, statefulset.yaml, budget.yaml]
images:
  # Name the registry and the tag that you have pushed the image to.
  - {name: cartwheel, newName: cartwheel, newTag: local}
