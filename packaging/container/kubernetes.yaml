# Three servers and two workers. See docs/containers.md.
#
# Push the image of `make image-full` to your registry, and put its name into both lines `image:`.
# The pods wait for the Secret `bellwether`:
#
#   kubectl create secret generic bellwether \
#       --from-file=cluster.key=<(docker run --rm bellwether:full keygen) \
#       --from-file=tokens=<(docker run --rm bellwether:full keygen token app write)
apiVersion: v1
kind: ConfigMap
metadata:
  name: bellwether
data:
  BELLWETHER_JOIN: >-
    bellwether-0.bellwether-peers, bellwether-1.bellwether-peers, bellwether-2.bellwether-peers
  BELLWETHER_ENCRYPT_FILE: /keys/cluster.key
  BELLWETHER_HTTP_ADDR: ":8080"
  BELLWETHER_TOKEN_FILE: /keys/tokens
  # Must be shorter than terminationGracePeriodSeconds.
  BELLWETHER_LEAVE_TIMEOUT: 60s
---
# The API, for applications.
apiVersion: v1
kind: Service
metadata:
  name: bellwether
spec:
  selector: {app: bellwether, component: server}
  ports:
    - {name: http, port: 8080}
---
# The names of the servers. They must find each other before they can be ready.
apiVersion: v1
kind: Service
metadata:
  name: bellwether-peers
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app: bellwether, component: server}
  ports:
    - {name: tcp-peers, port: 8946}
    - {name: udp-peers, port: 8946, protocol: UDP}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: bellwether
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app: bellwether, component: server}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: bellwether
spec:
  replicas: 3
  serviceName: bellwether-peers
  # The first server cannot become ready alone. An update still replaces one at a time.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {app: bellwether, component: server}
  template:
    metadata:
      labels: {app: bellwether, component: server}
    spec:
      terminationGracePeriodSeconds: 70
      automountServiceAccountToken: false
      # The variables of a Service, such as BELLWETHER_PORT, would look like settings.
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        # Otherwise each start opens all private files to the group.
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      topologySpreadConstraints:
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {app: bellwether, component: server}
      containers:
        - name: bellwether
          image: bellwether:full
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          resources:
            requests: {cpu: 100m, memory: 128Mi}
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: keys, mountPath: /keys, readOnly: true}
            - {name: tmp, mountPath: /tmp}
          envFrom:
            - configMapRef: {name: bellwether}
          env:
            - {name: BELLWETHER_ADVERTISE_ADDR, valueFrom: {fieldRef: {fieldPath: status.podIP}}}
            - {name: BELLWETHER_BOOTSTRAP_EXPECT, value: "3"}
            - {name: BELLWETHER_WORK, value: "false"}
            - name: BELLWETHER_NOTIFY_WEBHOOK
              valueFrom:
                secretKeyRef: {name: bellwether, key: notify-webhook, optional: true}
          ports:
            - {name: http, containerPort: 8080}
          startupProbe:
            httpGet: {path: /health, port: http}
            timeoutSeconds: 5
            periodSeconds: 5
            failureThreshold: 120
          livenessProbe:
            httpGet: {path: /health, port: http}
            timeoutSeconds: 10
            periodSeconds: 30
          readinessProbe:
            # A server that has lost its volume has no vote, and must not count for the budget.
            httpGet: {path: "/ready?voter", port: http}
            timeoutSeconds: 5
          lifecycle:
            # The Service needs a moment to stop sending requests here.
            preStop:
              exec: {command: [sleep, "5"]}
      volumes:
        - {name: tmp, emptyDir: {}}
        - name: keys
          secret: {secretName: bellwether, defaultMode: 0440}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 5Gi}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: bellwether-worker
spec:
  replicas: 2
  strategy:
    rollingUpdate: {maxUnavailable: 0}
  selector:
    matchLabels: {app: bellwether, component: worker}
  template:
    metadata:
      labels: {app: bellwether, component: worker}
    spec:
      terminationGracePeriodSeconds: 70
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: bellwether
          image: bellwether:full
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          resources:
            requests: {cpu: 100m, memory: 128Mi}
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: keys, mountPath: /keys, readOnly: true}
            - {name: tmp, mountPath: /tmp}
          envFrom:
            - configMapRef: {name: bellwether}
          env:
            - {name: BELLWETHER_ADVERTISE_ADDR, valueFrom: {fieldRef: {fieldPath: status.podIP}}}
            - {name: BELLWETHER_REMOVE_AFTER, value: 5m}
            - {name: BELLWETHER_SPOOL_BYTES, value: 1GiB}
          ports:
            - {name: http, containerPort: 8080}
          livenessProbe:
            httpGet: {path: /health, port: http}
            timeoutSeconds: 10
            periodSeconds: 30
          readinessProbe:
            httpGet: {path: /ready, port: http}
            timeoutSeconds: 5
      volumes:
        - {name: data, emptyDir: {}}
        - {name: tmp, emptyDir: {}}
        - name: keys
          secret:
            secretName: bellwether
            defaultMode: 0440
            items: [{key: cluster.key, path: cluster.key}, {key: tokens, path: tokens}]
