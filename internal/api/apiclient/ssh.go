package apiclient

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"strings"
	"sync"
	"time"
)

// Connected is the line that "ipvs-ha relay" prints before the API responses. Everything before it comes from the
// login on the other host.
const Connected = "ipvs-ha is connected"

const (
	maxGreeting  = 64 << 10 // bytes before Connected
	maxComplaint = 1 << 10  // bytes of an ssh error message

	complaintTime = time.Second // for ssh to exit after the connection has failed
)

// dialSSH runs ssh, and on the other host "ipvs-ha relay", which connects its standard input and output to the API
// socket. The agent there sees the login user as the caller.
func dialSSH(ctx context.Context, host sshHost) (net.Conn, error) {
	args := []string{"-T", "-o", fmt.Sprintf("ConnectTimeout=%d", int(dialTimeout.Seconds()))}
	if host.port != "" {
		args = append(args, "-p", host.port)
	}
	if host.user != "" {
		args = append(args, "-l", host.user)
	}
	args = append(args, "--", host.name, "ipvs-ha relay")
	if host.socket != "" {
		args[len(args)-1] += " --api unix://" + host.socket
	}
	return dialCommand(ctx, host.name, exec.Command("ssh", args...))
}

// dialCommand starts command and returns a connection to its standard input and output, after the command has
// printed Connected. name is the host's name.
func dialCommand(ctx context.Context, name string, command *exec.Cmd) (net.Conn, error) {
	pair, err := socketPair()
	if err != nil {
		return nil, fmt.Errorf("%s: create a pair of sockets: %w", name, err)
	}
	own, theirs := os.NewFile(uintptr(pair[0]), "ssh"), os.NewFile(uintptr(pair[1]), "ssh")
	defer own.Close() // net.FileConn copies it
	conn, err := net.FileConn(own)
	if err != nil {
		theirs.Close()
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	complaint := &complaint{}
	command.Stdin, command.Stdout, command.Stderr = theirs, theirs, complaint
	command.WaitDelay = complaintTime // a process that ssh has started may keep its standard error open
	err = command.Start()
	theirs.Close()
	if err != nil {
		conn.Close()
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	c := &commandConn{Conn: conn, reader: bufio.NewReader(conn), command: command}
	stop := context.AfterFunc(ctx, func() { conn.Close() })
	err = c.awaitConnected()
	if !stop() && err == nil {
		err = ctx.Err()
	}
	if err == nil {
		return c, nil
	}
	conn.Close()
	patience := complaintTime
	if ctx.Err() != nil {
		patience = 0
	}
	kill := time.AfterFunc(patience, func() { _ = command.Process.Kill() })
	_ = command.Wait() // the reason is in the complaint
	kill.Stop()
	if text := complaint.String(); text != "" {
		err = errors.New(text)
	}
	return nil, fmt.Errorf("%s: %w", name, err)
}

// commandConn is a connection to a command. Close ends the command.
type commandConn struct {
	net.Conn
	reader  *bufio.Reader
	command *exec.Cmd
	once    sync.Once
}

func (c *commandConn) awaitConnected() error {
	for read := 0; read < maxGreeting; {
		line, err := c.reader.ReadSlice('\n')
		read += len(line)
		switch {
		case errors.Is(err, bufio.ErrBufferFull):
		case err != nil:
			return fmt.Errorf("the command ipvs-ha relay ended: %w", err)
		case strings.TrimSpace(string(line)) == Connected:
			return nil
		}
	}
	return errors.New("the login prints too much")
}

// Read implements net.Conn.
func (c *commandConn) Read(b []byte) (int, error) { return c.reader.Read(b) }

// Close implements net.Conn.
func (c *commandConn) Close() error {
	err := c.Conn.Close()
	c.once.Do(func() {
		_ = c.command.Process.Kill() // ssh has nothing to finish
		_ = c.command.Wait()
	})
	return err
}

// complaint keeps the beginning of an error message.
type complaint struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (c *complaint) Write(b []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if room := maxComplaint - c.text.Len(); room > 0 {
		c.text.Write(b[:min(room, len(b))])
	}
	return len(b), nil
}

func (c *complaint) String() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return strings.TrimSpace(c.text.String())
}

// Relay connects to the API socket at path, writes the line Connected to out, and then copies in to the socket
// and the socket to out. It returns when the agent closes the connection.
func Relay(ctx context.Context, path string, in io.Reader, out io.Writer) error {
	conn, err := DialSocket(ctx, path)
	if err != nil {
		return fmt.Errorf("cannot connect to the agent at %s: %w", path, err)
	}
	defer conn.Close()
	if _, err := fmt.Fprintln(out, Connected); err != nil {
		return err
	}
	go func() { // a read cannot be cancelled; the process ends after Relay
		_, _ = io.Copy(conn, in)
		_ = conn.(*net.UnixConn).CloseWrite()
	}()
	_, err = io.Copy(out, conn)
	return err
}
