// Package declared finds out which tracked checks a director declares to the others. It needs no agent on this host.
package declared

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/cluster/portcheck"
	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/health/track"
	"github.com/ipvs-ha/ipvs-ha/internal/model/secret"
	"github.com/ipvs-ha/ipvs-ha/internal/model/tracked"
)

// Own returns the entries of track as the other directors compare them.
func Own(cfg *configs.Config) tracked.Director {
	d := tracked.Director{Name: cfg.Node}
	anyHost := regexp.MustCompile(`\b` + regexp.QuoteMeta(cfg.Cluster.Address.String()) + `\b`)
	anyName := regexp.MustCompile(anyHost.String() + `|\b` + regexp.QuoteMeta(cfg.Node) + `\b`)
	for _, t := range cfg.Track {
		kind, name := track.Object(t).Summary(cfg.Cluster.Address)
		if t.OwnerOnly { // it has no result on a standby, so it must not pass for another director's primary check
			name += " (owner only)"
		}
		var text, fixed string // text may have this host's address
		switch c := t.Check; {
		case c.Exec != nil:
			text = c.Exec.Run
		case c.HTTP != nil:
			_, text, _ = strings.Cut(c.HTTP.Path, "?")
			fixed = fmt.Sprint(c.HTTP.Status)
		case t.Match != "name":
			fixed = t.Match
		}
		// Arguments and queries may contain passwords, so the others get only a short digest.
		digest := func(text string) string { return fmt.Sprintf("%.4x", sha256.Sum256([]byte(fixed+text))) }
		check := tracked.Check{
			Name: kind + " " + strings.ReplaceAll(name, "\n", " "), Primary: t.Primary, Groups: t.Groups,
			Digests: slices.Compact([]string{digest(text), digest(anyHost.ReplaceAllString(text, "\x00"))}),
		}
		if !t.Optional {
			check.Nameless = digest(anyName.ReplaceAllString(text, "\x00"))
		}
		d.Checks = append(d.Checks, check)
	}
	return d
}

// Ask returns the checks of the director at a cluster address.
func Ask(ctx context.Context, c configs.Cluster, address string) (d tracked.Director, err error) {
	h := portcheck.Host{Cluster: c.Name, Address: netip.AddrPortFrom(c.Address, uint16(c.Port))}
	if c.SecretFile != "" {
		if h.Secret, err = secret.Read(c.SecretFile); err != nil {
			return d, fmt.Errorf("cluster.secret_file: %w", err)
		}
	}
	var hello struct{ Name, Declares string }
	answer, err := h.Hello(ctx, address)
	if err == nil {
		err = json.Unmarshal(answer, &hello)
	}
	return tracked.Declared(hello.Name, hello.Declares), err
}
