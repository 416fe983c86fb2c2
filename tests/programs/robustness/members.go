package main

import (
	"encoding/json"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"time"

	"golang.org/x/sys/unix"
)

// A member is a voter, as the scenario lists it in a JSON array.
type member struct {
	// The IP address and the client port.
	Address string `json:"address"`
	// The network namespace of its node. Clients connect from there, so they still reach a member that is cut off.
	Netns string `json:"netns"`
}

type memberFile struct {
	path string
	// etcd's recording client takes no dialer, so each member gets a local port that forwards to it.
	forwarders map[member]string
}

// A dying node kills every process whose main thread is in its namespace. This keeps dial off that thread.
func init() {
	runtime.LockOSThread()
}

func newMemberFile(path string) *memberFile {
	return &memberFile{path: path, forwarders: map[member]string{}}
}

// endpoints returns an endpoint for each member that the file lists now.
func (f *memberFile) endpoints() ([]string, error) {
	text, err := os.ReadFile(f.path)
	if err != nil {
		return nil, err
	}
	var members []member
	if err := json.Unmarshal(text, &members); err != nil {
		return nil, fmt.Errorf("reading %s: %w", f.path, err)
	}
	if len(members) == 0 {
		return nil, fmt.Errorf("%s lists no member", f.path)
	}
	var endpoints []string
	for _, m := range members {
		if f.forwarders[m] == "" {
			if f.forwarders[m], err = m.forward(); err != nil {
				return nil, fmt.Errorf("forwarding to %s: %w", m.Address, err)
			}
			say("clients now also use %s, from %s", m.Address, m.Netns)
		}
		endpoints = append(endpoints, f.forwarders[m])
	}
	return endpoints, nil
}

// forward returns a local address that leads to the member until the process exits.
func (m member) forward() (string, error) {
	netns, err := os.Open(filepath.Join("/run/netns", m.Netns))
	if err != nil {
		return "", err
	}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return "", err
	}
	go func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				say("no longer forwarding to %s: %v", m.Address, err)
				return
			}
			go relay(client, dial(netns, m.Address))
		}
	}()
	return listener.Addr().String(), nil
}

// dial yields a connection from inside the namespace, or nil if the member is down.
func dial(netns *os.File, address string) <-chan net.Conn {
	connected := make(chan net.Conn, 1)
	go func() {
		defer close(connected)
		// The thread is never unlocked, so Go discards it instead of reusing it in the wrong namespace.
		runtime.LockOSThread()
		if err := unix.Setns(int(netns.Fd()), unix.CLONE_NEWNET); err != nil {
			say("cannot enter %s: %v", netns.Name(), err)
			return
		}
		if server, err := net.DialTimeout("tcp", address, time.Second); err == nil {
			connected <- server
		}
	}()
	return connected
}

// relay copies in both directions until either side closes.
func relay(client net.Conn, connected <-chan net.Conn) {
	defer client.Close()
	server := <-connected
	if server == nil {
		return
	}
	go func() {
		defer server.Close()
		io.Copy(server, client)
	}()
	io.Copy(client, server)
}
