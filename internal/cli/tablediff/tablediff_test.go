package tablediff

import (
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

func TestPrint(t *testing.T) {
	table := func(schedulers map[uint32]string) ipvs.Table {
		var doc ipvs.Document
		for mark, scheduler := range schedulers {
			doc.Services = append(doc.Services, ipvs.Service{Key: ipvs.ServiceMarked(ipvs.IPv4, mark), Scheduler: scheduler})
		}
		table, err := doc.Table()
		if err != nil {
			t.Fatal(err)
		}
		return table
	}
	const want = `   - service: fwmark://2
-    scheduler: rr
+    scheduler: sh
-  - service: fwmark://3
-    scheduler: rr
+  - service: fwmark://4
+    scheduler: lc
`
	var got strings.Builder
	Print(&got, table(map[uint32]string{1: "rr", 2: "rr", 3: "rr"}), table(map[uint32]string{1: "rr", 2: "sh", 4: "lc"}))
	if got.String() != want {
		t.Errorf("got\n%swant\n%s", &got, want)
	}
}
