package natrules

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

func TestEachExpressionHasItsModule(t *testing.T) {
	builtIn := strings.Fields("Bitwise Byteorder Cmp Counter Dynset Immediate Lookup Meta Payload Range Verdict")
	all := shape{}
	for _, set := range family4.sets {
		all[set] = true
	}
	for _, ch := range family4.chains(all, allowance{burst: 1, perSecond: 1}, Share{}) {
		for _, e := range slices.Concat(ch.Rules...) {
			if name := strings.TrimPrefix(fmt.Sprintf("%T", e), "*expr."); family4.moduleOf(e) == "" && !slices.Contains(builtIn, name) {
				t.Errorf("chain %s: moduleOf does not know %s", ch.Name, name)
			}
		}
	}
}

func TestKernelBlamesNoModuleThatItHas(t *testing.T) {
	isolate(t)
	k := newKeeper(t, t.TempDir(), defaultSysctls())
	k.apply(t, tableOf(examples...))
	before := shell(t, "nft list tables")
	if err := k.rules.explain(unix.ENOENT); err != unix.ENOENT || shell(t, "nft list tables") != before {
		t.Errorf("%v, and %s", err, shell(t, "nft list tables"))
	}
	k.rulesErr = missingModules{module("nft_socket")}
	if f := k.allFaults()[0]; !strings.Contains(f.Message, "nft_socket (CONFIG_NFT_SOCKET)") || f.Remedy != moduleRemedy {
		t.Errorf("%+v", f)
	}
}
