# The first three resources create a private CA. You can use another issuer if it provides ca.crt, as the CA and Vault
# issuers do, and if no other workload can get a certificate from it for the pods' names.
apiVersion: cert-manager.io/v1
kind: Issuer
metadata:
  name: cartwheel-self-signed
spec:
  selfSigned: {}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: cartwheel-ca
spec:
  secretName: cartwheel-ca
  issuerRef: {name: cartwheel-self-signed}
  isCA: true
  commonName: Cartwheel CA
  duration: 87600h
  # With a new CA key, pods that have received the renewed secret would reject the pods that have not.
  privateKey: {algorithm: ECDSA, size: 256, rotationPolicy: Never}
---
apiVersion: cert-manager.io/v1
kind: Issuer
metadata:
  name: cartwheel-ca
spec:
  ca: {secretName: cartwheel-ca}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: cartwheel-tls
spec:
  secretName: cartwheel-tls
  issuerRef: {name: cartwheel-ca}
  usages: [digital signature, server auth, client auth]
  # Renewals keep the key. If only one pod had used a new shared key so far, removing that pod would revoke the key for all pods.
  privateKey: {algorithm: ECDSA, size: 256, rotationPolicy: Never}
  # The address is for "kubectl port-forward".
  ipAddresses: [127.0.0.1]
  # Each pod needs its own name here, because a wildcard does not identify a node.
  dnsNames:
    - cartwheel
    - cartwheel-0.cartwheel-peers
    - cartwheel-1.cartwheel-peers
    - cartwheel-2.cartwheel-peers
    - cartwheel-3.cartwheel-peers
    - cartwheel-4.cartwheel-peers
    - cartwheel-5.cartwheel-peers
