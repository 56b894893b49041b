apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: cartwheel
spec:
  replicas: 3
  serviceName: cartwheel-peers
  # The pods must start together to bootstrap the cluster. Rolling updates still replace one pod at a time,
  # but they ignore the disruption budget, and can proceed while another pod is unready.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {app.kubernetes.io/name: cartwheel}
  template:
    metadata:
      labels: {app.kubernetes.io/name: cartwheel}
    spec:
      # Service links would add CARTWHEEL_* variables, which look like settings to the node.
      enableServiceLinks: false
      automountServiceAccountToken: false
      terminationGracePeriodSeconds: 90
      securityContext:
        runAsNonRoot: true
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {app.kubernetes.io/name: cartwheel}
      containers:
        - name: cartwheel
          image: cartwheel
          env:
            - name: POD
              valueFrom:
                fieldRef: {fieldPath: metadata.name}
            - {name: CARTWHEEL_CERTS, value: /certs/$(POD)}
            # A node whose store has failed exits once its disk works again, so that it is restarted.
            - {name: CARTWHEEL_EXIT_ON_STORE_FAILURE, value: "true"}
            # This ConfigMap exists only until the cluster has bootstrapped. Without it, a pod with an empty volume joins the
            # existing cluster and never creates a new one.
            - name: CARTWHEEL_EXPECT
              valueFrom:
                configMapKeyRef: {name: cartwheel-bootstrap, key: expect, optional: true}
          args:
            - serve
            - --name=$(POD)
            - --data=/data/node
            - --http=0.0.0.0:8098
            # The node waits until this name resolves to its own pod rather than to the pod that it replaces.
            - --peer=$(POD).cartwheel-peers:8099
            - --join=cartwheel-peers:8099
            # A stopping node keeps serving until the service has removed it, so no preStop hook is needed.
            - --drain=10s
          ports:
            - {name: https, containerPort: 8098}
            - {name: peer, containerPort: 8099}
          # /livez succeeds while the node opens its store, so this limit need not grow with the data.
          startupProbe:
            httpGet: {path: /livez, port: https, scheme: HTTPS}
            periodSeconds: 2
            failureThreshold: 300
          readinessProbe:
            httpGet: {path: /readyz, port: https, scheme: HTTPS}
            # Give a restarted node 30 seconds to receive its hints before the next node stops. Kubernetes before 1.34 would
            # ignore minReadySeconds with the policy Parallel.
            successThreshold: 7
            periodSeconds: 5
            timeoutSeconds: 5
          livenessProbe:
            httpGet: {path: /livez, port: https, scheme: HTTPS}
            timeoutSeconds: 10
            failureThreshold: 6
          resources:
            # The node sizes its caches and buffers from the memory limit, so request the same amount.
            requests: {cpu: 250m, memory: 2Gi}
            limits: {memory: 2Gi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /data}
            # A subPath mount would hide the other nodes' keys, but would not receive renewed certificates or new tokens.
            - {name: certs, mountPath: /certs, readOnly: true}
      volumes:
        - name: certs
          projected:
            defaultMode: 0440
            sources:
              - secret:
                  name: cartwheel-0
                  items:
                    - {key: ca.crt, path: cartwheel-0/ca.crt}
                    - {key: node.crt, path: cartwheel-0/node.crt}
                    - {key: node.key, path: cartwheel-0/node.key}
                    - {key: tokens.yaml, path: cartwheel-0/tokens.yaml}
              - secret:
                  name: cartwheel-1
                  items:
                    - {key: ca.crt, path: cartwheel-1/ca.crt}
                    - {key: node.crt, path: cartwheel-1/node.crt}
                    - {key: node.key, path: cartwheel-1/node.key}
                    - {key: tokens.yaml, path: cartwheel-1/tokens.yaml}
              - secret:
                  name: cartwheel-2
                  items:
                    - {key: ca.crt, path: cartwheel-2/ca.crt}
                    - {key: node.crt, path: cartwheel-2/node.crt}
                    - {key: node.key, path: cartwheel-2/node.key}
                    - {key: tokens.yaml, path: cartwheel-2/tokens.yaml}
              # Optional secrets let you scale up to six pods without restarting the others.
              - secret:
                  name: cartwheel-3
                  optional: true
                  items:
                    - {key: ca.crt, path: cartwheel-3/ca.crt}
                    - {key: node.crt, path: cartwheel-3/node.crt}
                    - {key: node.key, path: cartwheel-3/node.key}
                    - {key: tokens.yaml, path: cartwheel-3/tokens.yaml}
              - secret:
                  name: cartwheel-4
                  optional: true
                  items:
                    - {key: ca.crt, path: cartwheel-4/ca.crt}
                    - {key: node.crt, path: cartwheel-4/node.crt}
                    - {key: node.key, path: cartwheel-4/node.key}
                    - {key: tokens.yaml, path: cartwheel-4/tokens.yaml}
              - secret:
                  name: cartwheel-5
                  optional: true
                  items:
                    - {key: ca.crt, path: cartwheel-5/ca.crt}
                    - {key: node.crt, path: cartwheel-5/node.crt}
                    - {key: node.key, path: cartwheel-5/node.key}
                    - {key: tokens.yaml, path: cartwheel-5/tokens.yaml}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 20Gi}
