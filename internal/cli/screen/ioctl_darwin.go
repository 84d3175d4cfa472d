package screen

import "golang.org/x/sys/unix"

// The ioctls for the settings of a terminal.
const getSettings, setSettings = unix.TIOCGETA, unix.TIOCSETA
