package doctor

import (
	"io/fs"
	"maps"
	"slices"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/host"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
)

// cloudHelpers finds the programs of cloud images that put each address of the provider on the host for good. They
// matter only if the provider moves the VIPs.
func cloudHelpers(root fs.FS, cfg configs.VIP) (l findings) {
	if !cfg.Attach.On() {
		return nil
	}
	exists := func(path string) bool {
		_, err := fs.Lstat(root, path)
		return err == nil
	}
	const adds, remedy = "puts the VIPs on %s for good, also where they must not be", "switch that off: see the image's network helper in clouds.md"
	for _, name := range slices.Compact(slices.Sorted(slices.Values(append(slices.Collect(maps.Values(cfg.Networks)), cfg.Interface)))) {
		dir := "/systemd/network/70-" + host.Primary(name) + ".network.d/"
		if (exists("run"+dir+"eni.conf") || exists("run"+dir+"ec2net_alias.conf")) && !exists("etc"+dir+"ec2net_alias.conf") {
			l.add(fault.VIP, "amazon-ec2-net-utils", adds, name).Remedy = remedy
		}
	}
	if exists("etc/systemd/system/timers.target.wants/nm-cloud-setup.timer") || exists("etc/systemd/system/NetworkManager.service.wants/nm-cloud-setup.service") {
		l.add(fault.VIP, "nm-cloud-setup", adds, "the interfaces").Remedy = remedy
	}
	return l
}
