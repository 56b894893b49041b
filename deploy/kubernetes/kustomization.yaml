# Runs three nodes with TLS and tokens. See docs/operate/containers.md#kubernetes to create the secrets.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources: [peers.yaml, service.yaml, statefulset.yaml, budget.yaml]
images:
  # Set newName and newTag to the image that you pushed to your registry.
  - {name: cartwheel, newName: cartwheel, newTag: local}
