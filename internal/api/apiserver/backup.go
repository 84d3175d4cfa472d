package apiserver

import (
	"context"
	"net/http"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
)

const (
	postRestore     = "POST /v1/restore"
	postRestorePlan = "POST /v1/restore/plan"
)

func (rs *resources) getBackup(w http.ResponseWriter, r *http.Request) error {
	file, err := rs.agent.Backup(r.Context())
	if err != nil {
		return err
	}
	w.Header().Set("Content-Type", api.BinaryType)
	w.Header().Set("Cache-Control", "no-store")
	_, _ = w.Write(file) // fails only when the client is gone
	return nil
}

// withRestore reads the restore in r and calls do. Only a few run at a time, because each decodes a whole state.
func (rs *resources) withRestore(r *http.Request, do func(api.Restore) error) error {
	query := r.URL.Query()
	if query.Has(api.QueryOnly) || query.Has("confirm") {
		return api.NewProblem(api.Malformed, "a restore replaces everything and cannot be undone automatically: it takes neither only nor confirm")
	}
	restore := api.Restore{FromCluster: query.Get("from_cluster")}
	var err error
	if restore.KeepTokens, err = boolQuery(r, "keep_tokens"); err != nil {
		return err
	}
	if restore.RestoreTokens, err = boolQuery(r, "restore_tokens"); err != nil {
		return err
	}
	if restore.KeepTokens && restore.RestoreTokens {
		return api.NewProblem(api.Malformed, "keep_tokens and restore_tokens contradict each other; set only one")
	}
	select {
	case rs.large <- struct{}{}:
		defer func() { <-rs.large }()
	case <-r.Context().Done():
		return r.Context().Err()
	}

	if restore.File, err = readBody(r, "backup"); err != nil {
		return err
	}
	if len(restore.File) == 0 {
		return api.NewProblem(api.Malformed, emptyBody)
	}
	return do(restore)
}

func (rs *resources) postRestorePlan(w http.ResponseWriter, r *http.Request) error {
	return rs.withRestore(r, func(restore api.Restore) error {
		plan, err := rs.agent.PlanRestore(r.Context(), restore)
		if err != nil {
			return err
		}
		return writeJSON(w, plan)
	})
}

func (rs *resources) postRestore(w http.ResponseWriter, r *http.Request) error {
	return rs.withRestore(r, func(restore api.Restore) error {
		return commit(w, r, api.Write{By: r.Header.Get("From")}, func(ctx context.Context, write api.Write) (api.WriteResult, error) {
			return rs.agent.Restore(ctx, write, restore)
		})
	})
}
