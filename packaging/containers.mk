.PHONY: container-test
container-test: build ## the director's image under Podman: the manual's commands and the Compose file, with crashes; needs root
	e2e/guest/install podman:podman docker-compose:docker-compose runc:runc haproxy:haproxy curl:curl nft:nftables pgrep:procps
	packaging/containers/test bin/ipvs-ha
