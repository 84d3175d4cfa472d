package host

import (
	"io/fs"
	"maps"
	"strings"
	"testing"
	"testing/fstest"
)

func TestIPVSAdmService(t *testing.T) {
	type files = fstest.MapFS
	file := func(text string) *fstest.MapFile { return &fstest.MapFile{Data: []byte(text)} }
	link := func(to string) *fstest.MapFile { return &fstest.MapFile{Data: []byte(to), Mode: fs.ModeSymlink} }

	const wanted, packaged, clears = "etc/systemd/system/multi-user.target.wants/ipvsadm.service", "usr/lib/systemd/system/ipvsadm.service", "ExecStop=/sbin/ipvsadm -C\n"
	var (
		program  = files{"usr/sbin/ipvsadm": file("")}
		enabled  = files{wanted: link("../../../../" + packaged)}
		masked   = files{ownIPVSAdmUnit: link("/dev/null")}
		rhel     = files{packaged: file(clears)}
		own      = files{ownIPVSAdmUnit: file(clears), wanted: link("../ipvsadm.service")}
		debian12 = files{"etc/init.d/ipvsadm": file(`IPVSADM_CONFIG="/etc/default/ipvsadm"`), "etc/rc2.d/S01ipvsadm": link("../init.d/ipvsadm")}
		debian13 = files{packaged: file("EnvironmentFile=-/etc/default/ipvsadm\n")}
	)
	set := func(text string) files { return files{debianSettings: file(text)} }

	const none, harmless, edit = "none", "harmless", `set AUTO="false" and DAEMON="none" in /etc/default/ipvsadm`
	for name, c := range map[string]struct {
		parts []files
		want  string // the end of the remedy
	}{
		"no package":                 {nil, none},
		"RHEL as installed":          {[]files{program, rhel}, none},
		"RHEL enabled":               {[]files{program, rhel, enabled}, "systemctl mask ipvsadm"},
		"RHEL masked":                {[]files{program, rhel, enabled, masked}, none},
		"Debian 12 as installed":     {[]files{program, debian12, set("# AUTO=true\nAUTO=\"false\"\nDAEMON=\"none\"\n")}, harmless},
		"Debian 12 with rules":       {[]files{program, debian12, set("AUTO=\"false\"\nAUTO='true' # since 2019\n")}, edit},
		"Debian 12 removed":          {[]files{debian12, set("AUTO=true")}, none},
		"Debian 13 as installed":     {[]files{program, debian12, debian13, enabled, set("AUTO=\"false\"")}, harmless},
		"Debian 13 with a daemon":    {[]files{program, debian13, enabled, set("DAEMON=\"backup\"")}, edit},
		"Debian 13 removed":          {[]files{enabled, set("AUTO=true")}, none},
		"Debian with an own unit":    {[]files{program, debian12, own, set("AUTO=false")}, "run: systemctl disable ipvsadm"},
		"a unit that cannot be read": {[]files{program, enabled}, "systemctl mask ipvsadm"},
	} {
		root := files{}
		for _, part := range c.parts {
			maps.Copy(root, part)
		}

		got := none
		if s := FindIPVSAdmService(root); s != nil && s.Remedy == "" {
			got = harmless
		} else if s != nil {
			got = s.Remedy
		}
		if !strings.HasSuffix(got, c.want) {
			t.Errorf("%s: %q, want %q", name, got, c.want)
		}
	}
}
