package nextstart

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/cluster/portcheck"
	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/host"
	"github.com/ipvs-ha/ipvs-ha/internal/model/secret"
)

// Check returns an error if the member that has sent status would not return after a restart with cfg, which is from the
// file at path. Root checks with the rights of that agent. Other users leave out what they may not see.
func Check(ctx context.Context, path string, cfg configs.Config, prepare Prepare, status api.Status) error {
	agent, err := host.ListenerOf(ctx, cfg.API.Socket)
	if errors.Is(err, fs.ErrPermission) { // a reader, who cannot drain either
		return nil
	} else if err != nil {
		return fmt.Errorf("find the agent's user: %w", err)
	}

	r := running{environment: host.Environment(agent.Pid)}
	if address, err := netip.ParseAddrPort(status.AnsweredBy); err == nil && host.IsLocal(address.Addr()) {
		r.address = address
	}

	var shared *secret.Secret
	check := func() error {
		var unprepared error
		shared, unprepared = prepare(cfg)
		list := append([]error{checkReadable(path), unprepared}, r.obstacles(cfg, checkDirectory(cfg.DataDir, true))...)
		if os.Geteuid() != int(agent.Uid) {
			list = slices.DeleteFunc(list, func(err error) bool { return errors.Is(err, fs.ErrPermission) })
		}
		return errors.Join(list...)
	}

	done := make(chan error, 1)
	go func() { done <- host.AsUserOf(agent, check) }()
	select {
	case <-ctx.Done():
		return errors.New("the files that a start needs cannot be checked in time; a disk may stall")
	case err = <-done:
	}

	if unread := shared == nil && cfg.Cluster.SecretFile != ""; err != nil || unread {
		return err
	}
	return r.checkMembers(ctx, cfg, shared, status)
}

func checkReadable(path string) error {
	if info, err := os.Stat(path); err == nil && !info.Mode().IsRegular() { // a pipe is only the caller's
		return nil
	}
	if err := unix.Access(path, unix.R_OK); err != nil {
		return fmt.Errorf("the agent's user cannot read %s: %w", path, err)
	}
	return nil
}

// checkMembers returns an error if another member and an agent with the secret shared would reject each other.
func (r running) checkMembers(ctx context.Context, cfg configs.Config, shared *secret.Secret, status api.Status) error {
	own, err := Fingerprints(shared)
	if err != nil {
		return err
	}

	visitor := portcheck.Host{Cluster: cfg.Cluster.Name, Address: r.address, Secret: shared}
	for _, n := range status.Nodes {
		address, invalid := netip.ParseAddrPort(n.Address)
		rejects := false
		switch {
		case n.Address == status.AnsweredBy || n.State == api.StateUnreachable:
		case len(n.Secrets) > 0:
			rejects = !acceptEachOther(own, n.Secrets)
		case r.address.IsValid() && invalid == nil: // it has no secret, or the status does not tell which
			rejects = visitor.Mismatch(ctx, address) != ""
		}

		if rejects {
			return fmt.Errorf("cluster.secret_file: %s and this node would reject each other, because each needs the secret that the other has in its first line; %s", n.Name, replaceInSteps)
		}
	}
	return nil
}

// acceptEachOther reports whether nodes with these secrets can connect: each uses its first, and accepts all.
func acceptEachOther(a, b []string) bool {
	return len(a) > 0 && len(b) > 0 && slices.Contains(a, b[0]) && slices.Contains(b, a[0])
}
