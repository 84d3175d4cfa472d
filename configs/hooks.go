package configs

import (
	"slices"

	"go.yaml.in/yaml/v4"
)

func hook(to *[]string) reader {
	return func(f *file, path string, n *yaml.Node) { *to = commandAt(f, path, n) }
}

func keepalivedArguments(to *[]string) reader {
	return func(f *file, path string, n *yaml.Node) {
		before := len(f.errs)
		texts(to)(f, path, n)
		if len(f.errs) == before && (len(*to) != 2 || !slices.Contains([]string{"INSTANCE", "GROUP"}, (*to)[0]) || checkArgument((*to)[1]) != nil) {
			f.failAt(n, path, "want INSTANCE or GROUP, and its name, such as [INSTANCE, VI_1]")
		}
	}
}

// Commands returns the commands that are set.
func (h Hooks) Commands() [][]string {
	return slices.DeleteFunc([][]string{h.Active, h.Standby, h.Fault, h.Stop}, func(c []string) bool { return len(c) == 0 })
}
