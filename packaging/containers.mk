.PHONY: container-test kubernetes-test
container-test: build ## the director's image under Podman: the manual's commands and the Compose file, with crashes; needs root
	e2e/guest/install podman:podman docker-compose:docker-compose runc:runc haproxy:haproxy curl:curl nft:nftables pgrep:procps
	packaging/containers/test bin/ipvs-ha

kubernetes-test: build ## the static pod under kubeadm, from one node to three; needs root, and etcd and Kubernetes in the directory PROGRAMS
	$(if $(PROGRAMS),,$(error set PROGRAMS to a directory with etcd, kubeadm, kubectl, kubelet and the control plane's programs))
	e2e/guest/install containerd:containerd catatonit:catatonit curl:curl pgrep:procps
	packaging/containers/test-kubernetes bin/ipvs-ha '$(PROGRAMS)'
