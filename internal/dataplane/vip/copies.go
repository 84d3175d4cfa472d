package vip

import (
	"fmt"
	"slices"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/host"
)

// ReleaseBehindFence is like Release, but the fence stays, shut, if another program has a VIP on the VIP's interface.
// That is for hosts where such a program does not know which director owns the VIPs, as on cloud images.
func ReleaseBehindFence(dataDir string) error {
	b, err := openBackend(NFT, nil, nil, nil)
	if err != nil {
		return fmt.Errorf("release the VIPs: %w", err)
	}
	defer b.close()
	b.fence = lastingFence{b.fence, b.network, dataDir}
	return release(dataDir, b)
}

// A lastingFence is not removed while the host has an address of the ownership record.
type lastingFence struct {
	packetFence
	network network
	dataDir string
}

func (f lastingFence) Remove() error {
	recorded, _, err := readRecord(f.dataDir)
	if err != nil {
		return err
	}
	h, err := f.network.Read()
	if err != nil {
		return err
	}
	for v := range recorded {
		if slices.ContainsFunc(h.Addresses, func(a host.Address) bool { return a.Prefix.Addr() == v.Addr() && a.Index == h.Links[v.Interface].Index }) {
			return nil
		}
	}
	return f.packetFence.Remove()
}
