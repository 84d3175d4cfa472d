package natrules

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/nft"
)

// missingModules are parts that the kernel lacks, each with its option.
type missingModules []string

func (m missingModules) Error() string { return "the kernel lacks " + strings.Join(m, ", ") }

const moduleRemedy = "load that with modprobe, after installing the kernel's extra modules if need be, or use a kernel with that option"

func module(name string) string { return fmt.Sprintf("%s (CONFIG_%s)", name, strings.ToUpper(name)) }

func (f *family) suffix() string {
	if f == family4 {
		return "_ipv4"
	}
	return "_ipv6"
}

// moduleOf returns the module that an expression needs beside nf_tables, or "".
func (f *family) moduleOf(e expr.Any) string {
	switch e.(type) {
	case *expr.Ct, *expr.Notrack:
		return "nft_ct"
	case *expr.NAT:
		return "nft_nat"
	case *expr.Limit:
		return "nft_limit"
	case *expr.Socket:
		return "nft_socket"
	case *expr.Fib:
		return "nft_fib" + f.suffix()
	case *expr.Reject:
		return "nft_reject" + f.suffix()
	}
	return ""
}

// missing tries each module that the rules of a shape need, in a transaction that leaves nothing behind.
func (f *family) missing(s shape) (list missingModules) {
	var client nft.Client
	defer client.Close()
	table := &nftables.Table{Name: "ipvs-ha-trial", Family: f.table.Family}
	try := func(ch nft.Chain) error {
		return client.CommitCorrected(func(c *nftables.Conn) error {
			c.AddTable(table)
			ch.Add(c)
			c.DelTable(table)
			return nil
		})
	}
	if err := try(nft.Chain{Chain: nft.BaseChain(table, "trial", nftables.ChainHookInput, 0)}); mayLackModule(err) {
		return missingModules{"nf_tables (CONFIG_NF_TABLES and CONFIG_NF_TABLES" + strings.ToUpper(f.suffix()) + ")"}
	}
	trials := map[string]nft.Chain{}
	for _, ch := range f.chains(s, allowance{burst: 1, perSecond: 1}, Share{}) {
		if ch.Type == nftables.ChainTypeNAT {
			empty := *ch.Chain
			empty.Table = table
			trials["nft_chain_nat (CONFIG_NFT_NAT)"] = nft.Chain{Chain: &empty}
		}
		for _, e := range slices.Concat(ch.Rules...) {
			if name := f.moduleOf(e); name != "" {
				trials[module(name)] = nft.Chain{Chain: &nftables.Chain{Table: table, Name: "trial"}, Rules: []rule{{e}}}
			}
		}
	}
	// The kernel may well refuse an expression without its rule, but with another error.
	maps.DeleteFunc(trials, func(_ string, ch nft.Chain) bool { return !errors.Is(try(ch), os.ErrNotExist) })
	list = slices.Collect(maps.Keys(trials))

	// This option is no module, but a part of nft_ct.
	if s.has(f.snat) && errors.Is(try(nft.Chain{Chain: &nftables.Chain{Table: table, Name: "trial"}, Rules: []rule{{setEvents}}}), unix.EOPNOTSUPP) {
		list = append(list, "the events of conntrack (CONFIG_NF_CONNTRACK_EVENTS)")
	}
	return list
}

func mayLackModule(err error) bool { return errors.Is(err, os.ErrNotExist) || nft.IsUnsupported(err) }

// explain replaces the error of a transaction, which names no module, with those that are missing. The result lasts
// for a while, because the kernel runs modprobe for each trial.
func (w *writer) explain(err error) error {
	if !mayLackModule(err) {
		w.explained = time.Time{}
		return err
	}
	if time.Since(w.explained) > 30*time.Second {
		w.missing, w.explained = nil, time.Now()
		for _, f := range families {
			if s := w.shape(f); len(s) > 0 {
				w.missing = append(w.missing, f.missing(s)...)
			}
		}
		slices.Sort(w.missing)
		w.missing = slices.Compact(w.missing)
	}
	if len(w.missing) == 0 {
		return err
	}
	return w.missing
}
