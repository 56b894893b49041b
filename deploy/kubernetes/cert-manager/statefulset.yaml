apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: cartwheel
spec:
  template:
    spec:
      containers:
        - name: cartwheel
          env:
            - {name: CARTWHEEL_CERTS, value: /certs}
            - {name: CARTWHEEL_PEER_NAMES, value: "cartwheel-*.cartwheel-peers"}
      volumes:
        - name: certs
          projected:
            defaultMode: 0440
            sources:
              - secret: {name: cartwheel-tls}
              - secret: {name: cartwheel-tokens}
