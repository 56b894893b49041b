# Lets cert-manager issue and renew one certificate that all pods share. See docs/operate/containers.md#kubernetes.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources: [certificates.yaml]
patches:
  - path: statefulset.yaml
