package talosctl

import (
	"cmp"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/pflag"
)

// Parse returns the call with the given arguments, which exclude the name of the program. An unknown flag or a stray argument
// does not make a call harmless, because the user's talosctl may accept it.
func Parse(args []string) Call {
	call, _ := parse(args)
	return call
}

// parse is like Parse, and also returns the arguments that the command does not expect.
func parse(args []string) (call Call, stray []string) {
	verb, rest := cutVerb(args)
	if s, isListed := grammars[verb]; isListed {
		return parseFlags(verb, s, rest)
	}
	if slices.Contains(readOnlyVerbs, verb) || slices.Contains(otherVerbs, verb) {
		return Call{Verb: verb, Understood: true}, nil
	}
	return Call{}, nil
}

// cutVerb returns the command, including its subcommand, and the remaining arguments.
func cutVerb(args []string) (verb Verb, rest []string) {
	rest = slices.Clone(args)
	for verb == "" || slices.Contains(groups, verb) {
		i := indexOfCommand(rest)
		if i < 0 {
			break
		}
		verb = Verb(strings.TrimPrefix(string(verb)+" "+rest[i], " "))
		verb, rest = cmp.Or(aliases[verb], verb), slices.Delete(rest, i, i+1)
	}
	return verb, rest
}

// indexOfCommand returns the index of the first argument that belongs to no flag, or -1. Like cobra, it assumes that each
// flag before the command has a value.
func indexOfCommand(args []string) int {
	for i := 0; i < len(args) && args[i] != "--"; i++ {
		switch arg := args[i]; {
		case arg == "" || arg == "-h" || arg == "--help":
		case arg[0] != '-':
			return i
		case !strings.Contains(arg, "=") && (len(arg) == 2 || strings.HasPrefix(arg, "--")):
			i++
		}
	}
	return -1
}

func parseFlags(verb Verb, s grammar, args []string) (c Call, stray []string) {
	flags := s.newFlagSet()
	_ = flags.Parse(args) // only the last flag can be invalid, if its value is missing
	// A flag that the command lacks has the zero value.
	all := func(name string) []string {
		if !flags.Changed(name) {
			return nil
		}
		return *flags.Lookup(name).Value.(*flagValues) // see newFlagSet
	}
	last := func(name string) (value string) {
		if values := all(name); len(values) > 0 {
			value = values[len(values)-1]
		}
		return value
	}
	isSet := func(name string) bool { value, _ := strconv.ParseBool(last(name)); return value }
	c = Call{
		Verb: verb, Understood: true, Help: isSet("help"), DryRun: isSet("dry-run"),
		Nodes: splitLists(all("nodes")), Endpoints: splitLists(all("endpoints")),
		Talosconfig: last("talosconfig"), Context: last("context"), Cluster: last("cluster"), Insecure: isSet("insecure"),
		Mode:  cmp.Or(last("mode"), last("reboot-mode")),
		Image: last("image"), TalosVersion: last("talos-version"), SchematicID: last("schematic-id"),
		NoReboot: isSet("no-reboot") && !isSet("legacy"), Stage: isSet("stage"), Legacy: isSet("legacy"),
		Drain: isSet("drain"), NoDrain: flags.Changed("drain") && !isSet("drain") && !isSet("legacy"),
		HasDrainEndpoint: last("k8s-endpoint") != "",
		Graceful:         isSet("graceful") || (verb == Reset && !flags.Changed("graceful")), Reboot: isSet("reboot"),
		WipeMode: last("wipe-mode"), WipeLabels: splitLists(all("system-labels-to-wipe")),
		File: last("file"), HasPatch: flags.Changed("config-patch"),
	}
	if verb == Service {
		c.Service, c.ServiceAction = flags.Arg(0), flags.Arg(1)
		if i := slices.Index(args, "etcd"); i >= 0 && c.Service != "etcd" { // an unknown flag has consumed the name
			c.Service, c.ServiceAction = "etcd", flags.Arg(0)
		}
	}
	if verb == EtcdRemoveMember {
		c.Member = flags.Arg(0)
	}
	return c, flags.Args()[min(s.maxArgs, flags.NArg()):]
}

// newFlagSet returns the flags of a command. Every flag is a list of strings, so that no value is invalid.
func (s grammar) newFlagSet() *pflag.FlagSet {
	flags := pflag.NewFlagSet("talosctl", pflag.ContinueOnError)
	flags.SetOutput(io.Discard)
	flags.ParseErrorsAllowlist.UnknownFlags = true
	for flag := range strings.FieldsSeq(commonGrammar.switches + " " + s.switches) {
		name, shorthand, _ := strings.Cut(flag, ",")
		flags.VarPF(&flagValues{}, name, shorthand, "").NoOptDefVal = "true"
	}
	for flag := range strings.FieldsSeq(commonGrammar.values + " " + s.values) {
		name, shorthand, _ := strings.Cut(flag, ",")
		flags.VarP(&flagValues{}, name, shorthand, "")
	}
	return flags
}

// flagValues collects the values of a flag. Unlike pflag's string array, it costs almost nothing to declare.
type flagValues []string

func (v *flagValues) Set(value string) error {
	*v = append(*v, value)
	return nil
}

func (v *flagValues) String() string { return strings.Join(*v, ",") }
func (v *flagValues) Type() string   { return "strings" }

// splitLists returns the items of comma-separated lists.
func splitLists(lists []string) (items []string) {
	for _, list := range lists {
		for item := range strings.SplitSeq(list, ",") {
			if item = strings.Trim(item, `" `); item != "" {
				items = append(items, item)
			}
		}
	}
	return items
}
