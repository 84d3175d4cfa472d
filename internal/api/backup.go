package api

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"time"
)

// MaxBackup bounds a backup file, in bytes.
const MaxBackup = 128 << 20

// Archiver is an Agent that can save and restore the replicated state.
type Archiver interface {
	// Backup returns a backup file with all writes that were committed before the call.
	Backup(ctx context.Context) ([]byte, error)
	// PlanRestore changes nothing.
	PlanRestore(ctx context.Context, r Restore) (RestorePlan, error)
	// Restore commits r as one write. w has its id and conditions, but no change, Only or Confirm.
	Restore(ctx context.Context, w Write, r Restore) (WriteResult, error)
}

// Restore asks to replace the replicated state with a backup.
type Restore struct {
	File        []byte
	KeepTokens  bool   // keep the cluster's tokens, and ignore those of the backup
	FromCluster string // the name of the cluster that the backup must be from; empty: this cluster's name
}

// BackupInfo describes a backup file.
type BackupInfo struct {
	Cluster  string    `json:"cluster"`
	Node     string    `json:"node"`
	Time     time.Time `json:"time"` // by the clock of Node
	Revision uint64    `json:"revision"`
	Services int       `json:"services"`
	VIPCount int       `json:"vip_count"`
	Drains   int       `json:"drains"` // of real servers
	Tokens   int       `json:"tokens"`
}

// Restored is what a restore brings besides the table.
type Restored struct {
	Backup  BackupInfo     `json:"backup"`
	Changes []RestoredItem `json:"changes,omitempty"` // none in a repeated write
}

// RestoredItem is a change to a drain, a director or a token.
type RestoredItem struct {
	Kind   string `json:"kind"` // server, director or token
	Name   string `json:"name"`
	Before string `json:"before,omitempty"` // as text; empty: there is no such drain or token, or the director has its defaults
	After  string `json:"after,omitempty"`
}

// RestorePlan is what a restore would do.
type RestorePlan struct {
	Restored Restored   `json:"restored"`
	VIPs     *VIPChange `json:"vips,omitempty"` // nil: the addresses stay the same
	Warnings []Warning  `json:"warnings,omitempty"`
	// OnlyInitial means that only vip.initial has changed the table, so the restore may remove its VIPs.
	OnlyInitial bool `json:"only_initial,omitempty"`
}

const (
	postRestore     = "POST /v1/restore"
	postRestorePlan = "POST /v1/restore/plan"
	binaryType      = "application/octet-stream"
)

// binary is the body of a request or a response that is not JSON.
type binary []byte

func (rs *resources) archiver() (Archiver, error) {
	if a, ok := rs.agent.(Archiver); ok {
		return a, nil
	}
	return nil, NewProblem(NotFound, "this agent has no backups")
}

func (rs *resources) getBackup(w http.ResponseWriter, r *http.Request) error {
	a, err := rs.archiver()
	if err != nil {
		return err
	}
	file, err := a.Backup(r.Context())
	if err != nil {
		return err
	}
	w.Header().Set("Content-Type", binaryType)
	w.Header().Set("Cache-Control", "no-store")
	_, _ = w.Write(file) // fails only when the client is gone
	return nil
}

// Backup returns a backup file, unchecked. It needs the role admin.
func (c *Client) Backup(ctx context.Context) ([]byte, error) {
	var file binary
	// Without scoped_drains, an agent of 0.8.0 splits each drain for a scope. Later ones ignore the parameter.
	_, err := c.do(ctx, http.MethodGet, "/v1/backup?scoped_drains=true", nil, nil, &file)
	return file, err
}

// withRestore reads the restore in r and calls do. Only a few run at a time, because each decodes a whole state.
func (rs *resources) withRestore(r *http.Request, do func(Archiver, Restore) error) error {
	a, err := rs.archiver()
	if err != nil {
		return err
	}
	query := r.URL.Query()
	if query.Has(only) || query.Has("confirm") {
		return NewProblem(Malformed, "a restore replaces everything and cannot be undone automatically: it takes neither only nor confirm")
	}
	restore := Restore{FromCluster: query.Get("from_cluster")}
	if restore.KeepTokens, err = boolQuery(r, "keep_tokens"); err != nil {
		return err
	}
	select {
	case rs.large <- struct{}{}:
		defer func() { <-rs.large }()
	case <-r.Context().Done():
		return r.Context().Err()
	}
	var large *http.MaxBytesError
	switch restore.File, err = io.ReadAll(r.Body); {
	case errors.As(err, &large):
		return NewProblem(TooLarge, fmt.Sprintf("the backup is larger than %d MiB", large.Limit>>20))
	case err != nil:
		return NewProblem(Malformed, "request body: "+err.Error())
	case len(restore.File) == 0:
		return NewProblem(Malformed, "the request body is empty")
	}
	return do(a, restore)
}

func (rs *resources) postRestorePlan(w http.ResponseWriter, r *http.Request) error {
	return rs.withRestore(r, func(a Archiver, restore Restore) error {
		plan, err := a.PlanRestore(r.Context(), restore)
		if err != nil {
			return err
		}
		return writeJSON(w, plan)
	})
}

func (rs *resources) postRestore(w http.ResponseWriter, r *http.Request) error {
	return rs.withRestore(r, func(a Archiver, restore Restore) error {
		return commit(w, r, Write{By: r.Header.Get("From")}, func(ctx context.Context, write Write) (WriteResult, error) {
			return a.Restore(ctx, write, restore)
		})
	})
}

// PlanRestore returns what a restore would do, and changes nothing.
func (c *Client) PlanRestore(ctx context.Context, r Restore) (plan RestorePlan, err error) {
	if err = c.mayRestore(ctx); err == nil {
		err = c.planRestore(ctx, r, &plan)
	}
	return plan, err
}

func (c *Client) planRestore(ctx context.Context, r Restore, plan *RestorePlan) error {
	_, err := c.do(ctx, http.MethodPost, "/v1/restore/plan?"+r.query(url.Values{}), nil, binary(r.File), plan)
	if KindOf(err) == Unknown { // a plan has no outcome
		return NewProblem(Timeout, err.Error())
	}
	return err
}

// mayRestore asks without a file first: an agent that refuses a large one hangs up before the client has sent it.
func (c *Client) mayRestore(ctx context.Context) error {
	if err := c.planRestore(ctx, Restore{}, &RestorePlan{}); KindOf(err) != Malformed {
		return err
	}
	return nil
}

// Restore replaces the table, the drains, the settings of directors and the tokens with those of a backup, and adds
// its history. w has the id and the conditions, but no change, Only or Confirm. The errors are those of Write.
func (c *Client) Restore(ctx context.Context, w Write, r Restore) (result WriteResult, err error) {
	if w.Changes != nil || w.Replace != nil || w.Rollback != nil {
		return result, NewProblem(Malformed, "a restore has no changes")
	}
	if w.ID == "" {
		w.ID = NewID()
	}
	if err = c.mayRestore(ctx); err == nil {
		_, err = c.do(ctx, http.MethodPost, "/v1/restore?"+r.query(w.query()), w.header(), binary(r.File), &result)
	}
	return result, err
}

// query adds the parameters of r to others.
func (r Restore) query(others url.Values) string {
	if r.KeepTokens {
		others.Set("keep_tokens", "true")
	}
	if r.FromCluster != "" {
		others.Set("from_cluster", r.FromCluster)
	}
	return others.Encode()
}
