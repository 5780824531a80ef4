//go:build linux

package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/vipctl/vipctl/internal/util/pause"
	"github.com/vipctl/vipctl/pkg/lab"
	"github.com/vipctl/vipctl/pkg/lab/truth"
)

// actions are those of can-i. The last one changes the cluster for good.
var actions = []string{"reboot", "shutdown", "upgrade", "reset", "remove"}

// soakCanI injects faults, asks "vipctl can-i" about every action on every node, and does what it allows: each action to one of
// the nodes with a yes. Then it checks that the yes was kept.
func soakCanI(ctx context.Context, args []string) (code int) { //nolint:gocyclo // it reads from top to bottom
	if len(args) > 0 && inLab[args[0]] != nil {
		return runInLab(ctx, inLab[args[0]], args[1:])
	}
	flags := flag.NewFlagSet("soak can-i", flag.ContinueOnError)
	only := flags.String("faults", "", "the faults, separated by commas (default: all)")
	pairs := flags.Int("pairs", 0, "how many random pairs of the faults to inject instead of each fault once")
	seed := flags.Uint64("seed", uint64(time.Now().UnixNano()), "seed of the random choices; the same seed repeats them")
	save := flags.String("save", "", "save the snapshots that led to a wrong yes in this directory")
	program := flags.String("vipctl", "", "the vipctl to run (default: built from this tree)")
	if flags.Parse(args) != nil {
		return 2
	}
	names := slices.DeleteFunc(faults(*only), func(name string) bool { return name == "agent-kill" }) // these labs have no agents
	if len(names) == 0 || *pairs > 0 && len(names) < 2 {
		fmt.Fprintln(os.Stderr, "error: -faults must name a fault, and two of them for -pairs")
		return 2
	}
	dir, err := os.MkdirTemp("", "vipctl-soak")
	if err == nil {
		defer func() { _ = os.RemoveAll(dir) }()
		*program, err = built(ctx, *program, dir)
	}
	if err == nil && *save != "" {
		err = os.MkdirAll(*save, 0o755)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "error:", err)
		return 1
	}
	dice, sum := rand.New(rand.NewPCG(*seed, 0)), promises{}
	fmt.Printf("seed %d\n", *seed)
	for i := 0; i < cmp.Or(*pairs, len(names)) && ctx.Err() == nil; i++ {
		chosen := []string{names[i%len(names)]}
		if *pairs > 0 {
			order := dice.Perm(len(names))
			chosen = []string{names[order[0]], names[order[1]]}
		}
		t := trial{program: *program, dir: dir, save: *save, dice: dice, sum: &sum}
		for _, name := range chosen {
			t.faults = append(t.faults, faultOn(name, fmt.Sprintf("cp-%d", 1+dice.IntN(3))))
		}
		fmt.Printf("%3d  %s\n", i+1, t)
		if err := t.run(ctx); err != nil {
			fmt.Printf("     not finished: %v\n", err)
			sum.unfinished++
		}
	}
	fmt.Println(sum)
	if len(sum.broken) > 0 || sum.unfinished > 0 || ctx.Err() != nil {
		return 1
	}
	return 0
}

// faultOn is the fault on a node, with arguments that make it last.
func faultOn(name, node string) lab.FaultRequest {
	r := lab.FaultRequest{Fault: name, Node: node}
	switch name {
	case "clock-skew":
		r.Args = map[string]string{"offset": "90s"}
	case "etcd-kill":
		r.Args = map[string]string{"hold": "true"}
	case "foreign-host":
		r.Node = ""
	}
	return r
}

// promises counts what can-i answered, and what became of it.
type promises struct {
	answers                             map[string]int // for each node and action
	done, kept, notPossible, unfinished int
	broken                              []string
}

func (p promises) String() string {
	s := fmt.Sprintf("answers: %v; %d yes carried out, %d kept, %d not possible; %d rounds not finished", p.answers, p.done, p.kept, p.notPossible, p.unfinished)
	for _, b := range p.broken {
		s += "\nbroken: " + b
	}
	return s
}

// trial is one combination of faults.
type trial struct {
	faults             []lab.FaultRequest
	program, dir, save string
	dice               *rand.Rand
	sum                *promises

	lab   *lab.Lab
	watch *watch
}

func (t trial) String() string {
	var all []string
	for _, f := range t.faults {
		all = append(all, strings.TrimSpace(f.Fault+" "+f.Node))
	}
	return strings.Join(all, " and ")
}

// run tries every action. After one that went wrong, the others are tried in a new lab.
func (t *trial) run(ctx context.Context) error {
	for left := slices.Clone(actions); len(left) > 0; {
		done, err := t.inOneLab(ctx, left)
		if err != nil {
			return err
		}
		left = left[done:]
	}
	return nil
}

// inOneLab tries the actions one after the other until one goes wrong, and returns how many it has tried.
func (t *trial) inOneLab(ctx context.Context, actions []string) (done int, err error) {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Minute)
	defer cancel()
	spec := lab.Spec{Name: fmt.Sprintf("soak-%d", os.Getpid()), LeaseTTL: 5 * time.Second, BootTime: 2 * time.Second}.Default()
	if t.lab, err = lab.Up(ctx, spec, lab.Options{Bound: true}); err != nil {
		return 0, err
	}
	defer func() { _ = t.lab.Down(context.WithoutCancel(ctx)) }()
	if t.watch, err = startWatch(ctx, t.lab); err != nil {
		return 0, err
	}
	defer t.watch.end()
	if err := t.watch.await(ctx, t.watch.subjects, time.Minute); err != nil {
		return 0, err
	}
	for i, action := range actions {
		if err := t.inject(ctx); err != nil {
			return len(actions), err
		}
		if isWell, err := t.try(ctx, action); !isWell || err != nil {
			return i + 1, err
		}
	}
	return len(actions), nil
}

// inject injects the faults that are not active, because an action can end them. An operator does not ask in the instant of a fault.
func (t *trial) inject(ctx context.Context) error {
	const settle = 5 * time.Second
	active, err := t.lab.Faults(ctx)
	if err != nil {
		return err
	}
	isNew := false
	for _, f := range t.faults {
		if !slices.ContainsFunc(active, func(a lab.ActiveFault) bool { return a.Fault == f.Fault }) {
			isNew = true
			if err := t.lab.Inject(ctx, f); err != nil {
				return fmt.Errorf("%s: %w", f.Fault, err)
			}
		}
	}
	if !isNew {
		return nil
	}
	return pause.For(ctx, settle)
}

// permission is what is needed of an answer of can-i.
type permission struct {
	Action, Node, Address, Answer, Reason string
	VIPs                                  []struct{ Seconds float64 }

	host string // the lab's name of the node, which can have another host name
}

// within is the longest outage of a VIP that the answer names.
func (p permission) within() (longest time.Duration) {
	for _, v := range p.VIPs {
		longest = max(longest, time.Duration(v.Seconds*float64(time.Second)))
	}
	return longest
}

// try asks about the action, and does it to one of the nodes with a yes. It reports whether the lab can be used for the next one.
func (t *trial) try(ctx context.Context, action string) (isWell bool, err error) {
	snapshot := filepath.Join(t.dir, "snapshot.json")
	_ = os.Remove(snapshot)
	said, err := t.output(ctx, t.program, "can-i", action, "-o", "json", "--save", snapshot)
	if err != nil {
		return false, err
	}
	var doc struct{ Items []permission }
	if err := json.Unmarshal(said, &doc); err != nil || len(doc.Items) == 0 {
		return false, fmt.Errorf("can-i %s: %w: %s", action, err, said)
	}
	if t.sum.answers == nil {
		t.sum.answers = map[string]int{}
	}
	var allowed []permission
	for _, p := range doc.Items {
		t.sum.answers[p.Answer]++
		if p.Answer == "yes" {
			allowed = append(allowed, p)
		}
	}
	if len(allowed) == 0 {
		fmt.Printf("     %-8s %s: %s\n", action, doc.Items[0].Answer, doc.Items[0].Reason)
		return true, nil
	}
	warned, err := t.output(ctx, t.program, "doctor", "--from", snapshot, "-o", "json")
	if err != nil {
		return false, err
	}
	for _, p := range allowed {
		if w := warning(string(warned), p); w != "" {
			t.broken(ctx, p, snapshot, "doctor says: "+w, truth.Now())
		}
	}
	p, begin := allowed[t.dice.IntN(len(allowed))], truth.Now()
	if p.host, err = t.hostOf(ctx, p); err != nil {
		return false, err
	}
	result, isWhole, err := t.carryOut(ctx, p)
	if errors.Is(err, errNotPossible) {
		t.sum.notPossible++
		fmt.Printf("     %-8s %s: %s; not possible\n", action, p.Node, p.Reason)
		return true, nil
	}
	t.sum.done++
	if err != nil && ctx.Err() == nil {
		t.broken(ctx, p, snapshot, err.Error(), begin)
		return false, nil
	}
	t.sum.kept++
	fmt.Printf("     %-8s %s: %s; kept, %s\n", action, p.Node, p.Reason, result)
	return isWhole, ctx.Err()
}

// hostOf returns the lab's name of the node, or the answer's if only etcd knows it.
func (t *trial) hostOf(ctx context.Context, p permission) (string, error) {
	st, err := t.lab.Status(ctx)
	for _, n := range st.Nodes {
		if n.Address == p.Address {
			return n.Name, err
		}
	}
	return p.Node, err
}

// broken notes that a yes was wrong, and saves its snapshot and what has happened in the lab since the action.
func (t *trial) broken(ctx context.Context, p permission, snapshot, why string, since time.Duration) {
	text := fmt.Sprintf("%s: can-i %s %s: yes, %s (VIP gone for at most %.1f s); %s", t, p.Action, p.Node, p.Reason, p.within().Seconds(), why)
	fmt.Printf("     BROKEN   %s\n", text)
	t.sum.broken = append(t.sum.broken, text)
	if t.save == "" {
		return
	}
	story := text + "\n"
	err := t.lab.Events(ctx, false, func(e truth.Event) error {
		if e.At >= since && e.Kind != truth.LeaseKeptAlive {
			story += fmt.Sprintf("%8.3f s  %s %s %s\n", (e.At - since).Seconds(), e.Node, e.Kind, e.Detail)
		}
		return nil
	})
	name := strings.ReplaceAll(fmt.Sprintf("%s %s %s", t, p.Action, p.Node), " ", "-")
	data, noSnapshot := os.ReadFile(snapshot)
	if err := errors.Join(err, noSnapshot, os.WriteFile(filepath.Join(t.save, name+".json"), data, 0o644), os.WriteFile(filepath.Join(t.save, name+".txt"), []byte(story), 0o644)); err != nil {
		fmt.Fprintln(os.Stderr, "error:", err)
	}
}

// warnings are the words with which doctor warns of actions, followed by the nodes.
var warnings = map[string]*regexp.Regexp{
	"reboot shutdown upgrade reset": regexp.MustCompile(`(?i)do not reboot (.+?) now|leave (.+?) up until`),
	"reset":                         regexp.MustCompile(`(?i)do not reset (\S+?(?:(?:, | and )\S+?)*)[:;,.](?:\s|$)`),
}

// warning returns what doctor says against the action on that node, or "".
func warning(said string, p permission) string {
	for actions, words := range warnings {
		for _, m := range words.FindAllString(said, -1) {
			if slices.Contains(strings.Fields(actions), p.Action) && regexp.MustCompile(`\b`+regexp.QuoteMeta(p.Node)+`\b`).MatchString(m) {
				return m
			}
		}
	}
	return ""
}

// output runs a command on the lab's workstation and returns its standard output, whatever its exit code.
func (t *trial) output(ctx context.Context, args ...string) ([]byte, error) {
	nothing, err := os.OpenFile(os.DevNull, os.O_RDWR, 0)
	if err != nil {
		return nil, err
	}
	defer func() { _ = nothing.Close() }()
	out, err := os.Create(filepath.Join(t.dir, "out"))
	if err != nil {
		return nil, err
	}
	defer func() { _ = out.Close() }()
	if _, err := t.lab.Exec(ctx, lab.Command{Args: args, Env: os.Environ(), Dir: "/", Stdin: nothing, Stdout: out, Stderr: nothing}); err != nil {
		return nil, err
	}
	return os.ReadFile(out.Name())
}
