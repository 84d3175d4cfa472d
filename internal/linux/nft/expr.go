package nft

import (
	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"
)

// Register is the one through which the parts of a rule pass their values.
const Register = unix.NFT_REG_1

// Accept and Drop end a rule, and count its packets.
var (
	Accept = []expr.Any{&expr.Counter{}, &expr.Verdict{Kind: expr.VerdictAccept}}
	Drop   = []expr.Any{&expr.Counter{}, &expr.Verdict{Kind: expr.VerdictDrop}}
)

// MetaIs matches packets by a property.
func MetaIs(key expr.MetaKey, value ...byte) []expr.Any {
	return []expr.Any{&expr.Meta{Key: key, Register: Register}, &expr.Cmp{Register: Register, Data: value}}
}

// InSet matches if s has the value that was loaded last.
func InSet(s *nftables.Set) []expr.Any {
	return []expr.Any{&expr.Lookup{SourceRegister: Register, SetName: s.Name}}
}

// GoTo continues in a chain, and does not return.
func GoTo(to *nftables.Chain) []expr.Any {
	return []expr.Any{&expr.Verdict{Kind: expr.VerdictGoto, Chain: to.Name}}
}
