package configs

// Secrecy says who may see a value of a configuration or a table. Later releases may add kinds, so show only those that
// you know.
type Secrecy int

const (
	// Secret may be or contain a password. It is also the secrecy of whatever the readers do not know.
	Secret Secrecy = iota
	// Private is no secret, but can tell about people or the site. A bug report withholds it.
	Private
	// Public may be in a bug report.
	Public
	// SecretFile is the path of a file. The path is Public, and the file's content is Secret.
	SecretFile

	// command is a list whose program is Public, and whose arguments are Secret. Only the rows of keys have it.
	command Secrecy = -1
)

// ConfigSecrecy returns the secrecy of a single value of a configuration. Its path has a string for each key, and an int
// for each index in a list.
func ConfigSecrecy(path ...any) Secrecy { return topPlace(false).secrecyAt(path) }

// TableSecrecy is like ConfigSecrecy for a table.
func TableSecrecy(path ...any) Secrecy { return topPlace(true).secrecyAt(path) }

func (p *place) secrecyAt(path []any) Secrecy {
	for _, step := range path {
		switch step := step.(type) {
		case string:
			p = p.at(step)
		case int:
			p = p.item
		default:
			p = nil
		}
		if p == nil {
			return Secret
		}
	}

	// A mistake can move a password to any place, such as that of a mapping.
	if !p.single {
		return Secret
	}

	if p.secrecy != command {
		return p.secrecy
	}
	if isProgram := path[len(path)-1] == 0; isProgram {
		return Public
	}
	return Secret
}
