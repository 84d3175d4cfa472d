package command

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"net/http"
	"os"
	"slices"
	"syscall"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/durable"
)

// maxMemory limits the file of a Memory, and a request to confirm commands, in bytes.
const maxMemory = 4 << 20

// A Memory is a file in which a Checker keeps the commands that are in effect. After a restart it can then run them,
// although the configuration has changes that the agent has not reloaded.
//
// The agent still defines no command. It only picks, by their digests, among those that the checker has read in the
// administrator's configuration.
type Memory struct {
	Path   string `json:"-"`      // of the file
	Config string `json:"config"` // the configuration file that the commands came from
	Socket string `json:"socket"` // on which the checker listens

	Former Definition `json:"former"` // of the previous process
}

// ReadMemory returns the Memory in the file at path, if a checker of this user has written it for that configuration file.
func ReadMemory(path, config string) (Memory, error) {
	f, err := os.OpenFile(path, os.O_RDONLY|syscall.O_NOFOLLOW|syscall.O_NONBLOCK, 0)
	if err != nil {
		return Memory{}, err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return Memory{}, err
	}
	if stat, ok := info.Sys().(*syscall.Stat_t); !ok || int(stat.Uid) != os.Geteuid() || !info.Mode().IsRegular() || info.Mode().Perm()&0o022 != 0 {
		return Memory{}, fmt.Errorf("%s is not a file that only this user can write", path)
	}
	m := Memory{Path: path}
	if err := json.NewDecoder(io.LimitReader(f, maxMemory)).Decode(&m); err != nil {
		return Memory{}, fmt.Errorf("%s: %w", path, err)
	}
	if m.Config != config {
		return Memory{}, fmt.Errorf("%s is for %s: %w", path, m.Config, fs.ErrNotExist)
	}
	maps.DeleteFunc(m.Former.Commands, func(_ string, command []string) bool { return len(command) == 0 })
	return m, nil
}

// recall adds the commands of the previous process whose names spell them out. Any other name with two meanings has none
// until the agent has said which is in effect.
func (c *Checker) recall() {
	if c.Memory.Former.Commands == nil {
		c.remember(c.definition())
		return
	}
	commands := map[string][]string{}
	maps.Copy(commands, c.commands)
	for name, former := range c.Memory.Former.Commands {
		if spelled, _ := json.Marshal(former); string(spelled) == name {
			commands[name] = former
		} else if !slices.Equal(commands[name], former) {
			delete(commands, name)
		}
	}
	c.reloaded.Store(&Definition{commands, max(c.Linger, c.Memory.Former.Linger)})
}

// use puts d in force. The caller holds c.reloading.
func (c *Checker) use(d Definition) {
	c.Memory.Former = Definition{}
	c.reloaded.Store(&d)
	c.remember(d)
}

// remember writes d to the Memory, unless it is there already.
func (c *Checker) remember(d Definition) {
	m := c.Memory
	m.Former = d
	data, err := json.Marshal(m)
	if m.Path == "" || slices.Equal(data, c.remembered) {
		return
	}
	if err == nil {
		err = durable.ReplaceShared(m.Path, data)
	}
	if c.remembered = data; err != nil {
		c.remembered = nil
		c.log.Warn("a restart of the checker would apply changes that the agent has not reloaded", "error", err)
	}
}

// A Confirmation is a checker's answer to Client.Confirm.
type Confirmation struct {
	Lacks     int  `json:"lacks"`     // that many of the commands are unknown to it, or have another meaning
	Remembers bool `json:"remembers"` // the others would outlast its restart
}

func digestOf(name string, command []string) string {
	return digest(map[string][]string{name: command})
}

// confirm puts in force the commands whose digests the request has by name, as far as the checker knows them.
func (c *Checker) confirm(w http.ResponseWriter, r *http.Request) {
	var wanted map[string]string
	if err := json.NewDecoder(http.MaxBytesReader(w, r.Body, maxMemory)).Decode(&wanted); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	c.reloading.Lock()
	defer c.reloading.Unlock()
	current := c.definition()
	known, commands := []map[string][]string{current.Commands, c.Memory.Former.Commands, c.commands}, map[string][]string{}
	if file, err := c.Load(); err == nil { // a change may have been undone
		known = append(known, file.Commands)
	}
	if c.Memory.Former.Commands != nil { // what the agent does not want of those is gone
		maps.Copy(commands, c.commands)
	} else {
		maps.Copy(commands, current.Commands)
	}
	var answer Confirmation
	for name, sum := range wanted {
		if i := slices.IndexFunc(known, func(k map[string][]string) bool { return k[name] != nil && digestOf(name, k[name]) == sum }); i >= 0 {
			commands[name] = known[i][name]
		} else {
			answer.Lacks++
		}
	}
	c.use(Definition{commands, current.Linger})
	answer.Remembers = c.remembered != nil
	_ = json.NewEncoder(w).Encode(answer) // fails when the client has gone
}

// Confirm tells a checker, which may have been restarted, which commands are in effect. A checker without a file
// remembers nothing. Confirm fails if no checker is running.
func (c *Client) Confirm(ctx context.Context, commands map[string][]string) (answer Confirmation, err error) {
	wanted := map[string]string{}
	for name, command := range commands {
		wanted[name] = digestOf(name, command)
	}
	response, err := c.post(ctx, "confirm", wanted)
	if err != nil {
		return answer, fmt.Errorf("request to the checker: %w", err)
	}
	defer response.Body.Close()
	text, err := io.ReadAll(io.LimitReader(response.Body, maxOutput))
	switch response.StatusCode {
	case http.StatusOK:
		return answer, errors.Join(err, json.Unmarshal(text, &answer))
	case http.StatusNotFound:
		return answer, nil
	}
	return answer, fmt.Errorf("the checker cannot confirm its commands: %s", printable(text))
}
