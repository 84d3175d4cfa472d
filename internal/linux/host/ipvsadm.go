package host

import (
	"bytes"
	"io/fs"
	"slices"

	"github.com/ipvs-ha/ipvs-ha/internal/text/lazy"
)

// IPVSAdmUnit is the name of the service that the distributions' packages of ipvsadm contain.
const IPVSAdmUnit = "ipvsadm.service"

// An IPVSAdmService is that service while it is enabled.
type IPVSAdmService struct {
	Message string // what it does, after its name
	Remedy  string // empty: it does no harm. No remedy stops the service, which would clear the kernel's table.
}

const (
	debianSettings = "etc/default/ipvsadm"
	ownIPVSAdmUnit = "etc/systemd/system/" + IPVSAdmUnit

	loadsAndClears = "is enabled: it loads saved IPVS services at each boot, and ends all IPVS connections when it stops"
	doNotStop      = "do not stop it"
)

// FindIPVSAdmService returns the service of the host with these files, or nil unless it is enabled.
func FindIPVSAdmService(root fs.FS) *IPVSAdmService {
	exists := func(path string) bool {
		_, err := fs.Lstat(root, path)
		return err == nil
	}

	// Before Debian 13, the package has only an init script.
	units, _ := fs.Glob(root, "etc/systemd/system/*.wants/"+IPVSAdmUnit) // it fails only for a bad pattern
	scripts, _ := fs.Glob(root, "etc/rc[2-5].d/S??ipvsadm")
	links := slices.Concat(units, scripts)
	target, _ := fs.ReadLink(root, ownIPVSAdmUnit)
	if masked := target == "/dev/null"; masked || len(links) == 0 {
		return nil
	}

	definition, err := fs.ReadFile(root, links[0])
	ofDebian := bytes.Contains(definition, []byte(debianSettings))
	installed := exists("usr/sbin/ipvsadm") || exists("sbin/ipvsadm")
	switch {
	case !installed && (ofDebian || err != nil): // Debian keeps the links of a removed package
		return nil
	case ofDebian:
		settings, _ := fs.ReadFile(root, debianSettings) // the service also works without the file
		return debianService(string(settings))
	case exists(ownIPVSAdmUnit): // systemd refuses to mask it
		return &IPVSAdmService{loadsAndClears, doNotStop + ", but run: systemctl disable ipvsadm"}
	}

	// An upgrade of its package restarts a unit that is only disabled.
	return &IPVSAdmService{loadsAndClears, doNotStop + ", but run: systemctl disable ipvsadm && systemctl mask ipvsadm"}
}

var assignment = lazy.MustCompile(`(?m)^\s*(?:export\s+)?(\w+)=["']?(\w*)`)

// debianService judges the settings of Debian's service, which reads them again when it stops.
func debianService(settings string) *IPVSAdmService {
	values := map[string]string{}
	for _, found := range assignment().FindAllStringSubmatch(settings, -1) {
		values[found[1]] = found[2]
	}

	remedy := doNotStop + `, but set AUTO="false" and DAEMON="none" in /` + debianSettings
	switch {
	case values["AUTO"] == "true":
		return &IPVSAdmService{loadsAndClears, remedy}
	case slices.Contains([]string{"master", "backup", "both"}, values["DAEMON"]):
		return &IPVSAdmService{"is enabled: it starts and stops the sync daemons, which the agent must control", remedy}
	}
	return &IPVSAdmService{Message: "is enabled, but does nothing with the settings in /" + debianSettings}
}
