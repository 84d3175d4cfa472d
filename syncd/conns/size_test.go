package conns

import (
	"bytes"
	"compress/gzip"
	"errors"
	"io"
	"os"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/host"
)

func TestWantsLargerTable(t *testing.T) {
	built := func(bits string) string {
		return "CONFIG_IP_VS=m\nCONFIG_IP_VS_TAB_BITS=" + bits + "\nCONFIG_IP_VS_SH_TAB_BITS=8\n"
	}
	var packed bytes.Buffer
	w := gzip.NewWriter(&packed)
	if _, err := io.WriteString(w, built("20")); errors.Join(err, w.Close()) != nil {
		t.Fatal("cannot compress")
	}

	const types, ofModule, gone = "sys/kernel/btf/vmlinux", "sys/kernel/btf/ext4", "no such file"
	type files = map[string]string
	for name, c := range map[string]struct {
		release   host.Release
		files     files
		mayUseBPF bool
		want      bool
	}{
		"Debian 12":                     {"6.1.0", files{"boot/config-6.1.0": built("12")}, true, true},
		"an agent without BPF":          {"6.13.0", nil, false, false},
		"a kernel without types":        {"6.1.0", files{types: gone, ofModule: gone}, true, false},
		"modules without types":         {"6.1.0", files{ofModule: gone}, true, false},
		"ip_vs without types":           {"6.1.0", files{"sys/module/ip_vs/initstate": "live"}, true, false},
		"no module is loaded yet":       {"5.11.0", files{ofModule: gone, "proc/modules": ""}, true, true},
		"the same before Linux 5.11":    {"5.10.0", files{ofModule: gone, "proc/modules": ""}, true, false},
		"hidden addresses":              {"6.1.0", files{"proc/sys/kernel/kptr_restrict": "2\n"}, true, false},
		"lockdown":                      {"6.1.0", files{"sys/kernel/security/lockdown": "none integrity [confidentiality]\n"}, true, false},
		"Secure Boot":                   {"6.1.0", files{"sys/kernel/security/lockdown": "none [integrity] confidentiality\n"}, true, true},
		"a quick list":                  {"6.14.0", files{types: gone, ofModule: gone}, false, true},
		"a table that grows to a limit": {"7.2.13", files{"boot/config-7.2.13": built("12")}, false, true},
		"a larger default":              {"6.1.0", files{"boot/config-6.1.0": built("20")}, true, false},
		"the same beside the modules":   {"7.2.13", files{"lib/modules/7.2.13/config": built("20")}, true, false},
		"the same in /proc":             {"6.1.0", files{"proc/config.gz": packed.String()}, true, false},
		"the same in another kernel":    {"6.1.0", files{"boot/config-6.1.1": built("20")}, true, true},
	} {
		root := fstest.MapFS{types: {}, ofModule: {}, "proc/modules": {Data: []byte("ext4 983040 1 - Live\n")}}
		for file, text := range c.files {
			root[file] = &fstest.MapFile{Data: []byte(text)}
			if text == gone {
				delete(root, file)
			}
		}

		if got := WantsLargerTable(root, c.release, c.mayUseBPF); got != c.want {
			t.Errorf("%s: %v", name, got)
		}
	}
}

func TestAPageWithRoomEndsTheList(t *testing.T) {
	// The longest line did not fit into the first page.
	const longest = len("TCP  0000  0000  0000 ESTABLISHED 1234567 sip \n") + 3*39 + maxData
	full, last := strings.Repeat("x", os.Getpagesize()-longest), "the last line\n"
	list := io.MultiReader(strings.NewReader(full), strings.NewReader(last), strings.NewReader("the cost of another pass"))

	var got bytes.Buffer
	got.Grow(readSize + os.Getpagesize())
	if _, err := got.ReadFrom(&pages{Reader: list}); err != nil || got.String() != full+last {
		t.Errorf("%d bytes, of which the last are %q: %v", got.Len(), strings.TrimLeft(got.String(), "x"), err)
	}
}
