package agent

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/netip"
	"slices"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/fsm"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/replica"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/report/doctor"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/report/outbox/mail"
	"github.com/ipvs-ha/ipvs-ha/internal/health"
	"github.com/ipvs-ha/ipvs-ha/internal/health/command"
	"github.com/ipvs-ha/ipvs-ha/internal/health/track"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/boottime"
	"github.com/ipvs-ha/ipvs-ha/internal/model/feature"
	"github.com/ipvs-ha/ipvs-ha/internal/model/secret"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// Check reads the files that a configuration refers to, and returns what would keep the agent from starting, or from
// using them.
func Check(cfg configs.Config) error {
	_, err := prepare(cfg)
	return errors.Join(err, checkFounding(cfg), errors.Join(checkOptionalFiles(cfg)...))
}

// prepare implements nextstart.Prepare.
func prepare(cfg configs.Config) (*secret.Secret, error) {
	shared, err := readSecret(cfg)
	if err = errors.Join(err, checkTick(cfg)); err != nil {
		return nil, err
	}
	return shared, nil
}

// checkOptionalFiles returns the errors of the files without which the agent starts all the same.
func checkOptionalFiles(cfg configs.Config) []error {
	return slices.DeleteFunc([]error{checkReceivers(cfg), checkCertificate(cfg)}, func(err error) bool { return err == nil })
}

// checkReceivers reads the files that notify and mail refer to.
func checkReceivers(cfg configs.Config) (err error) {
	for _, r := range cfg.Receivers {
		_, unread := r.Target()
		err = errors.Join(err, unread)
	}
	return errors.Join(err, mail.Check(cfg.Mail))
}

// SendTestMail sends one mail with the settings of cfg. It returns nil if the server has accepted it for all
// recipients.
func SendTestMail(ctx context.Context, cfg configs.Config) error { return mail.Try(ctx, cfg) }

// checkTick returns an error if the kernel's tick is too long for the leases.
func checkTick(cfg configs.Config) error {
	if err := cfg.Cluster.Timings().FitsTick(boottime.Tick()); err != nil {
		return fmt.Errorf("cluster.profile: %w; use a slower profile, or a kernel with a higher CONFIG_HZ", err)
	}
	return nil
}

// readSecret returns the cluster's secret, or nil if none is configured.
func readSecret(cfg configs.Config) (*secret.Secret, error) {
	if cfg.Cluster.SecretFile == "" {
		return nil, nil
	}
	s, err := secret.Read(cfg.Cluster.SecretFile)
	if err != nil {
		return nil, fmt.Errorf("cluster.secret_file: %w", err)
	}
	return s, nil
}

// clusterConfig returns the settings of cfg for the cluster. The caller adds the secret and the
// parts of the agent that the cluster calls.
func clusterConfig(cfg configs.Config, log *slog.Logger, machine *fsm.Machine) cluster.Config {
	return cluster.Config{
		Cluster:    cfg.Cluster.Name,
		Node:       cfg.Node,
		Witness:    cfg.Role == configs.Witness,
		DataDir:    cfg.DataDir,
		Address:    cfg.Cluster.Address,
		Port:       cfg.Cluster.Port,
		GossipPort: cfg.Cluster.GossipPort,
		Join:       cfg.Cluster.Join,
		Expect:     cfg.Cluster.Expect,
		Profile:    cfg.Cluster.Timings(),
		Hold:       cfg.Cluster.OnQuorumLoss == configs.Hold,
		Pair:       cluster.PairConfig{Wanted: cfg.Cluster.Pair, Interfaces: vipInterfaces(cfg.VIP), AskNeighbors: cfg.Cluster.AskNeighbors, InCloud: cfg.VIP.Attach.On()},
		FSM:        machine,
		Replica:    replica.Compared{Machine: machine},
		MaxCommand: fsm.MaxCommandSize,
		Applied:    func() uint64 { return machine.State().Index() },
		Level:      fsm.MaxLevel,
		PeerLevel:  feature.PreviousLevel,
		MinLevel:   func() int { return machine.State().Level() },
		Logger:     log.With("part", "cluster"),

		Settings:     doctor.Settings(cfg),
		NoSuccession: !cfg.Cluster.Succession,
		Failback:     cfg.Cluster.Failback,
		Drained:      func(name string) bool { return machine.State().Director(name).Drained },
	}
}

// vipInterfaces returns the names of the interfaces that can have VIPs, sorted.
func vipInterfaces(c configs.VIP) []string {
	names := slices.AppendSeq([]string{c.Interface}, maps.Values(c.Networks))
	slices.Sort(names)
	return slices.DeleteFunc(slices.Compact(names), func(name string) bool { return name == "" })
}

// namedForChecks returns the files and addresses that checks refer to by name.
func namedForChecks(cfg configs.Config) health.Named {
	certificates := make(map[string]health.Certificate, len(cfg.Checks.Certificates))
	for name, c := range cfg.Checks.Certificates {
		certificates[name] = health.Certificate(c)
	}
	return health.Named{CAs: cfg.Checks.CA, Certificates: certificates, Sources: cfg.Checks.Sources}
}

// proberConfig returns the health check settings in cfg, for the node with that id. names may be nil.
func proberConfig(cfg configs.Config, id string, r *replica.Replica, names func() []string) health.Config {
	named := namedForChecks(cfg)
	commands := command.NewClient(cfg.Checks.Socket, health.ErrNoResult)
	commands.Names = names
	return health.Config{
		Seed: id, Networks: cfg.VIP.Networks, CAs: named.CAs, Certificates: named.Certificates,
		Sources: named.Sources, IsVirtual: isVirtual(func() ipvs.Table { return r.State().Table() }),
		Commands: commands, Names: names,
		ServiceMark: func(service ipvs.ServiceKey, server netip.AddrPort) uint32 {
			return r.State().Effective().ProbeMark(service, server)
		},
	}
}

// trackedObjects returns the sync interface, and the objects in the configuration's track list.
func trackedObjects(cfg configs.Config) (objects []track.Object) {
	if cfg.Sync.Interface != "" {
		objects = append(objects, track.Object{Interface: cfg.Sync.Interface})
	}
	for _, needed := range cfg.Track {
		objects = append(objects, track.Object(needed))
	}
	return objects
}
