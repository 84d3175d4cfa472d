// Package validate checks tables and configurations with the parsers of apply and the agent. It looks at
// nothing but the files: no cluster, and nothing of this host.
package validate

import (
	"errors"
	"slices"
	"sync"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/rules/doubts"
	"github.com/ipvs-ha/ipvs-ha/internal/rules/impact"
	"github.com/ipvs-ha/ipvs-ha/internal/text/source"
	"github.com/ipvs-ha/ipvs-ha/internal/text/withheld"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// The kinds of files.
const (
	Auto   = "auto" // each file's keys decide
	Table  = "table"
	Config = "config"
)

// A Report has a result for each configuration, and then one for all table files together.
type Report struct {
	Valid   bool     `json:"valid"`
	Results []Result `json:"results"`
}

// A Result is the verdict on one table or one configuration.
type Result struct {
	Kind       string        `json:"kind"` // Table or Config
	Files      []string      `json:"files"`
	Valid      bool          `json:"valid"`
	Errors     []Mistake     `json:"errors"`
	Warnings   []api.Warning `json:"warnings"`
	NotChecked string        `json:"not_checked"`

	Err   error      `json:"-"` // Errors, as apply and the agent print them
	Table ipvs.Table `json:"-"` // if it is valid
}

// A Mistake is an error at a position, as far as it has one.
type Mistake struct {
	File    string `json:"file,omitempty"`
	Line    int    `json:"line,omitempty"`
	Column  int    `json:"column,omitempty"`
	Path    string `json:"path,omitempty"`
	Message string `json:"message"`
}

var notChecked = map[string]string{
	Table:  "whether the directors can take the VIPs and have what the checks name, and what the table would change; run ipvs-ha plan",
	Config: "the host's interfaces, addresses, files and commands, and whether the nodes agree; run ipvs-ha doctor on the node",
}

// Files checks files, which are of the given kind. It merges the tables, as apply does.
func Files(kind string, files []configs.TableFile) Report {
	// Files that make a valid table are no configurations, and IsConfig would parse them once more.
	asTable := sync.OnceValue(func() Result { return table(files) })
	if kind == Auto && asTable().Valid {
		kind = Table
	}

	var r Report
	var tables []configs.TableFile
	for _, f := range files {
		if kind == Config || kind == Auto && configs.IsConfig(f.Data) {
			r.Results = append(r.Results, config(f))
		} else {
			tables = append(tables, f)
		}
	}

	switch len(tables) {
	case 0:
	case len(files):
		r.Results = append(r.Results, asTable())
	default:
		r.Results = append(r.Results, table(tables))
	}
	r.Valid = !slices.ContainsFunc(r.Results, func(one Result) bool { return !one.Valid })
	return r
}

func config(f configs.TableFile) Result {
	cfg, err := configs.ParseForHost(f.Data, f.Name, "any-host")
	r := result(Config, err, f)
	if !r.Valid {
		return r
	}
	warn := func(code string, found []doubts.Doubt) {
		for _, d := range found {
			r.Warnings = append(r.Warnings, api.Warning{Code: code, Message: f.Name + ": " + d.Key + ": " + d.Message + "; " + d.Remedy})
		}
	}
	warn("no-secret", doubts.Secret(cfg.Cluster))
	warn("hook-list", doubts.HookLists(cfg.Hooks, doubts.NamedLikeProgram))
	warn("odd-unit", doubts.Units(cfg.Track))
	return r
}

// table has the warnings that apply prints for a cluster with an empty table.
func table(files []configs.TableFile) Result {
	doc, err := configs.ParseTables(files...)
	var t ipvs.Table
	if err == nil {
		t, err = doc.Table()
	}
	if err == nil {
		err = withheld.Refuse(doc.Checks)
	}
	r := result(Table, err, files...)
	if r.Valid {
		r.Table = t
		r.Warnings = append(r.Warnings, impact.Of(impact.TableOnly{}, impact.TableOnly(t)).Warnings...)
	}
	return r
}

func result(kind string, err error, files ...configs.TableFile) Result {
	r := Result{Kind: kind, Valid: err == nil, Err: err, Errors: mistakes(err), Warnings: []api.Warning{}, NotChecked: notChecked[kind]}
	for _, f := range files {
		r.Files = append(r.Files, f.Name)
	}
	return r
}

func mistakes(err error) []Mistake {
	all := []Mistake{}
	if joined, ok := err.(interface{ Unwrap() []error }); ok {
		for _, e := range joined.Unwrap() {
			all = append(all, mistakes(e)...)
		}
	} else if e, ok := errors.AsType[*source.Error](err); ok {
		all = append(all, Mistake{File: e.File, Line: e.Line, Column: e.Column, Path: e.Path, Message: e.Reason})
	} else if e, ok := errors.AsType[*ipvs.FieldError](err); ok {
		all = append(all, Mistake{Path: e.Path, Message: e.Reason})
	} else if err != nil {
		all = append(all, Mistake{Message: err.Error()})
	}
	return all
}
