# A director for the VIP of the Kubernetes API. Copy it to /etc/kubernetes/manifests/ipvs-ha.yaml: see docs/reference/kubernetes.md.
apiVersion: v1
kind: Pod
metadata:
  name: ipvs-ha
  namespace: kube-system
spec:
  hostNetwork: true
  priorityClassName: system-node-critical
  priority: 2000001000 # the kubelet does not look up the class of a static pod
  containers:
    # It has no liveness probe: the image ends a hung agent itself, and a restart cannot mend a lost majority.
    - name: ipvs-ha
      image: docker.io/library/ipvs-ha:0.9.0
      imagePullPolicy: Never
      resources:
        requests: {cpu: 100m, memory: 128Mi} # a limit on the processor would delay the lease
      securityContext:
        readOnlyRootFilesystem: true
        allowPrivilegeEscalation: false
        seccompProfile: {type: RuntimeDefault}
        capabilities:
          drop: [ALL]
          add: [NET_ADMIN, NET_RAW, BPF, IPC_LOCK]
      volumeMounts:
        - {name: config, mountPath: /etc/ipvs-ha, readOnly: true}
        - {name: data, mountPath: /var/lib/ipvs-ha}
        - {name: socket, mountPath: /run/ipvs-ha}
  volumes:
    - {name: config, hostPath: {path: /etc/ipvs-ha, type: Directory}}
    - {name: data, hostPath: {path: /var/lib/ipvs-ha, type: DirectoryOrCreate}}
    - {name: socket, hostPath: {path: /run/ipvs-ha, type: DirectoryOrCreate}}
