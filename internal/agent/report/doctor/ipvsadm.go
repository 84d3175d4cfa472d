package doctor

import (
	"io/fs"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/host"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
)

// ipvsadmArea returns an area for the service of ipvsadm, or none unless it is enabled.
func ipvsadmArea(root fs.FS) []Area {
	service := host.FindIPVSAdmService(root)
	switch {
	case service == nil:
		return nil
	case service.Remedy == "":
		return []Area{{Name: "ipvsadm", Facts: []string{host.IPVSAdmUnit + " " + service.Message}}}
	}

	var l findings
	l.add(fault.IPVSAdmService, "", "%s %s", host.IPVSAdmUnit, service.Message).Remedy = service.Remedy
	return []Area{{Name: "ipvsadm", Findings: l}}
}
