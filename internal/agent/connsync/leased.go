package connsync

import (
	"bytes"
	"context"
	"io"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
	"github.com/ipvs-ha/ipvs-ha/syncd/conns"
)

// leased is both sides of a standby's comparison with the active director. If all services belong to groups, both
// are empty, and neither kernel lists all its connections only to show that.
type leased struct {
	table func() ipvs.Table
	own   conns.Reader
	ask   func(ctx context.Context, active string) (io.ReadCloser, error)
}

// Each implements conns.Reader.
func (l leased) Each(ctx context.Context, each func(*conns.Connection) error) error {
	if onlyGroups(l.table()) {
		return nil
	}
	return l.own.Each(ctx, each)
}

// fetch implements conns.Follower.Fetch.
func (l leased) fetch(ctx context.Context, active string) (io.ReadCloser, error) {
	if !onlyGroups(l.table()) {
		return l.ask(ctx, active)
	}
	var empty bytes.Buffer
	return io.NopCloser(&empty), conns.Write(ctx, &empty, l)
}

// onlyGroups reports whether t has groups, and no service at another address. A firewall mark may stand for any.
func onlyGroups(t ipvs.Table) bool {
	for s := range t.Services() {
		if s.Key.FWMark != 0 || t.GroupOf(s.Key.Addr) == nil {
			return false
		}
	}
	return len(t.Groups()) > 0
}
