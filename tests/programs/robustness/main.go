// Command robustness runs the traffic and the checks of etcd's robustness test against a cluster that someone else
// changes and breaks. The scenario nodes::robustness drives it.
//
// Its argument is a file that lists the members (see members.go). It reads one command per line, answers each with a
// line of JSON, and logs to standard error:
//
//	step NAME                 count the traffic from now on under this name; the first step starts the traffic
//	check                     stop the traffic and validate the history
//	compare REVISION ADDRESS  compare all keys of a restored etcd with the model at that revision
package main

import (
	"bufio"
	"encoding/json"
	"fmt"
	"log"
	"os"
	"runtime/debug"
	"strings"
	"time"

	"go.etcd.io/etcd/tests/v3/robustness/model"
)

type answer struct {
	Error string `json:"error,omitempty"`
	// The revisions that each step has written. Only "check" sets it.
	Steps []revisions `json:"steps,omitempty"`
}

type session struct {
	members *memberFile
	load    *load
	// Set once the history has passed.
	replay *model.EtcdReplay
}

// All times in the history and in the log count from here.
var began = time.Now()

func say(format string, args ...any) {
	log.Printf("[robustness %6.1f s] %s", time.Since(began).Seconds(), fmt.Sprintf(format, args...))
}

func main() {
	log.SetFlags(0)
	if len(os.Args) != 2 {
		log.Fatal("usage: robustness MEMBERS.json")
	}
	// The scenarios raise GOGC for their servers, which would double the checker's memory.
	debug.SetGCPercent(100)
	// The package validate prints differences to standard output.
	answers := json.NewEncoder(os.Stdout)
	os.Stdout = os.Stderr

	s := session{members: newMemberFile(os.Args[1])}
	commands := bufio.NewScanner(os.Stdin)
	for commands.Scan() {
		steps, err := s.execute(commands.Text())
		reply := answer{Steps: steps}
		if err != nil {
			reply.Error = err.Error()
		}
		if err := answers.Encode(reply); err != nil {
			log.Fatal(err)
		}
	}
}

func (s *session) execute(command string) ([]revisions, error) {
	verb, argument, _ := strings.Cut(command, " ")
	switch {
	case verb == "step" && s.replay == nil:
		if s.load == nil {
			started, err := startLoad(s.members)
			if err != nil {
				return nil, err
			}
			s.load = started
		}
		return nil, s.load.beginStep(argument)
	case verb == "check" && s.load != nil:
		history, err := s.load.finish()
		s.load = nil
		if err != nil {
			return nil, err
		}
		var steps []revisions
		s.replay, steps, err = check(history)
		return steps, err
	case verb == "compare" && s.replay != nil:
		var revision int64
		var address string
		if _, err := fmt.Sscan(argument, &revision, &address); err != nil {
			return nil, fmt.Errorf("invalid command %q; send compare REVISION ADDRESS: %w", command, err)
		}
		return nil, compareRestore(s.replay, revision, address)
	}
	return nil, fmt.Errorf("unexpected command %q; send step, then check, then compare", command)
}
