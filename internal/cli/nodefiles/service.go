package nodefiles

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/text/lazy"
)

// DefaultConfig is the configuration that the systemd units name.
const DefaultConfig = "/etc/ipvs-ha/config.yaml"

const (
	packagedProgram = "/usr/bin/ipvs-ha"
	localProgram    = "/usr/local/bin/ipvs-ha"
	localUsers      = "/usr/local/lib/sysusers.d/ipvs-ha.conf"
	localUnits      = "/usr/local/lib/systemd/system/"
)

// hidden matches the paths that the units hide from the agent.
var hidden = lazy.MustCompile(`^/(home|root|tmp|var/tmp|run/user)/`)

// HasSystemd reports whether systemd runs this host.
func HasSystemd() bool {
	_, err := os.Stat("/run/systemd/system")
	return err == nil
}

// OtherUnit returns the agent's unit if a package or the administrator has installed it, or else "".
func OtherUnit() string {
	for _, dir := range []string{"/etc", "/usr/lib", "/lib"} {
		unit := dir + "/systemd/system/ipvs-ha.service"
		if _, err := os.Lstat(unit); err == nil {
			return unit
		}
	}
	return ""
}

// ServiceFiles returns what a package would install to run this program under systemd. They include a copy of
// the program, because go install puts it into a home directory, which the agent cannot see.
func ServiceFiles(witness bool) ([]File, error) {
	var files []File
	program := packagedProgram
	if own, _ := os.Executable(); own != packagedProgram {
		code, err := os.ReadFile("/proc/self/exe")
		if err != nil {
			return nil, fmt.Errorf("read this program: %w", err)
		}
		program = localProgram
		files = append(files, File{Path: program, text: string(code), kind: programKind})
	}
	sources := [][2]string{
		{"sysusers.conf", localUsers},
		{"ipvs-ha.service", localUnits + "ipvs-ha.service"},
		{"ipvs-ha-checker.service", localUnits + "ipvs-ha-checker.service"},
	}
	if !witness {
		sources = append(sources, [2]string{"modules-load.conf", "/usr/local/lib/modules-load.d/ipvs-ha.conf"})
	}
	for _, source := range sources {
		text, err := configs.SystemFiles.ReadFile(source[0])
		if err != nil {
			return nil, err
		}
		files = append(files, File{Path: source[1], text: strings.ReplaceAll(string(text), packagedProgram, program)})
	}

	// The unit has the same line, but a downgrade replaces the unit.
	files = append(files, File{Path: localUnits + "ipvs-ha-checker.service.d/config-group.conf", text: "[Service]\nSupplementaryGroups=" + readersGroup + "\n"})
	return files, nil
}

// HasUser reports whether the agent's user exists, and the group that reads the configuration.
func HasUser() bool {
	_, _, hasAgent := agent()
	_, hasReaders := readers()
	return hasAgent && hasReaders
}

// Activate does what a package does after it has installed the ServiceFiles.
func Activate(ctx context.Context) error {
	for _, command := range [][]string{{"systemd-sysusers", localUsers}, {"systemctl", "daemon-reload"}} {
		if out, err := exec.CommandContext(ctx, command[0], command[1:]...).CombinedOutput(); err != nil {
			return fmt.Errorf("%s: %w: %s", strings.Join(command, " "), err, strings.TrimSpace(string(out)))
		}
	}
	return nil
}

// ModuleOptions is the file with the options of ip_vs. modprobe joins the options of all its directories in the order of the
// files' names, then adds those of the kernel's command line, and the last one wins. The + sorts before digits and letters.
const ModuleOptions = "/etc/modprobe.d/+ipvs-ha.conf"

// ModuleFile returns ModuleOptions for a hash table with 2^bits buckets.
func ModuleFile(bits int) File {
	return File{Path: ModuleOptions, text: fmt.Sprintf(`# ipvs-ha writes or deletes this file whenever its agent starts. To choose another size for
# the hash table of connections, put the option into a file of your own, which then wins.
options ip_vs conn_tab_bits=%d
`, bits)}
}
