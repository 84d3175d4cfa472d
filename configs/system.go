package configs

import "embed"

// SystemFiles holds what systemd needs to run the agent as /usr/bin/ipvs-ha: ipvs-ha.service,
// ipvs-ha-checker.service, sysusers.conf and modules-load.conf.
//
//go:embed *.service sysusers.conf modules-load.conf
var SystemFiles embed.FS
