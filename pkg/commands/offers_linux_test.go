package commands

import (
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	validate "github.com/santhosh-tekuri/jsonschema/v6"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/vipctl/vipctl/internal/cli"
	"github.com/vipctl/vipctl/internal/cli/factory/factorytest"
	"github.com/vipctl/vipctl/internal/monitor/notify"
	"github.com/vipctl/vipctl/pkg/power"
)

// offers is what a version of vipctl has for scripts: the name of each thing, and what scripts
// know of it.
type offers map[string]string

// offered is what this version has. What is hidden works as well, but no release offers it.
func offered(t *testing.T, hidden bool) offers {
	t.Helper()
	all := offers{}
	all.command(t, newRootCommand(newHarness(t).F), hidden)
	for _, c := range cli.ExitCodes {
		all[fmt.Sprintf("exit code %d", c.Code)] = c.Meaning
	}
	for _, name := range power.Drivers() {
		all["value "+name+" of config.nodes.*.power.driver"] = ""
	}
	for _, form := range notify.URLFormats() {
		scheme, _, _ := strings.Cut(form, ":")
		all["value "+scheme+": of --notify of vipctl monitor"] = ""
	}
	files, err := filepath.Glob("../../schemas/*.json")
	if err != nil || len(files) == 0 {
		t.Fatalf("schemas: %q, %v", files, err)
	}
	for _, file := range files {
		schema, err := validate.NewCompiler().Compile(file)
		if err != nil {
			t.Fatal(err)
		}
		all.schema(strings.TrimSuffix(filepath.Base(file), ".json"), schema, "")
	}
	all.environment(t)
	return all
}

// command adds a command, its flags, the words that they take, and the commands below it.
func (o offers) command(t *testing.T, cmd *cobra.Command, hidden bool) {
	t.Helper()
	if cmd.Hidden && !hidden {
		return
	}
	path := cmd.CommandPath()
	o["command "+path] = ""
	for _, alias := range cmd.Aliases {
		o["alias "+alias+" of "+path] = ""
	}
	if choices[path] {
		o.choices(t, path, "")
	}
	cmd.InheritedFlags() // tells cmd.Flags of them
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		if f.Hidden && !hidden || f.Name == "output" && strings.HasPrefix(path, "vipctl lab") && cmd.InheritedFlags().Lookup(f.Name) != nil {
			return // of the lab's commands those without an -o of their own refuse it
		}
		o["flag --"+f.Name+" of "+path] = strings.TrimSpace(f.Value.Type() + " " + f.DefValue)
		if f.Shorthand != "" {
			o["shorthand -"+f.Shorthand+" of "+path] = "--" + f.Name
		}
		if choices[f.Name] {
			o.choices(t, path, "--"+f.Name)
		}
	})
	for _, sub := range cmd.Commands() {
		o.command(t, sub, hidden)
	}
}

// choices are the commands and flags that take a word from a list of vipctl's own.
var choices = map[string]bool{
	"vipctl can-i": true, "vipctl completion": true, "vipctl lab fault inject": true, "vipctl lab power": true,
	"accept": true, "after": true, "category": true, "config-style": true, "direction": true, "fail-on": true,
	"leader": true, "mode": true, "only": true, "output": true, "skip": true,
}

// choices adds the words that completion offers for a flag, or for the command itself.
func (o offers) choices(t *testing.T, path, flag string) {
	t.Helper()
	h, of := newHarness(t), path
	args := append([]string{"__complete"}, strings.Fields(path)[1:]...)
	if flag != "" {
		args, of = append(args, flag), flag+" of "+path
	}
	h.Run(append(args, "")...)
	for line := range strings.Lines(h.Out.String()) {
		word, _, _ := strings.Cut(strings.TrimSpace(line), "\t")
		if !strings.HasPrefix(word, ":") { // which is for the shell
			o["value "+word+" of "+of] = ""
		}
	}
}

// takes reports whether a word works that completion does not offer, by using it.
func takes(t *testing.T, value string) bool {
	t.Helper()
	for of, line := range map[string]string{
		" of --only of vipctl doctor": "doctor --from " + snapshots + "healthy.json --only %s",
		" of --skip of vipctl doctor": "doctor --from " + snapshots + "healthy.json --skip %s",
		" of vipctl lab power":        "lab power --name there-is-no-such-lab %s cp-1",
	} {
		if word, found := strings.CutSuffix(strings.TrimPrefix(value, "value "), of); found {
			_, _, code := vipctl(t, fmt.Sprintf(line, word))
			return code != cli.ExitUsage
		}
	}
	return false
}

// schema adds the value at path, which s describes, and those in it. above are the schemas that
// it is part of.
func (o offers) schema(path string, s *validate.Schema, note string, above ...*validate.Schema) {
	for s.Ref != nil {
		s = s.Ref
	}
	either := s.OneOf
	if len(either) == 0 {
		either = []*validate.Schema{s}
	}
	var types []string
	for _, s := range either {
		if s.Types != nil {
			types = append(types, s.Types.ToStrings()...)
		}
	}
	slices.Sort(types)
	what, known := "field "+path, strings.Join(slices.Compact(types), " or ")+note
	if was, twice := o[what]; twice { // in several kinds of item, and not always in each
		known = min(known, was)
	}
	o[what] = known
	if slices.Contains(above, s) { // a snapshot has an earlier one
		return
	}
	above = append(above, s)
	for _, s := range either {
		o.parts(path, s, above)
	}
}

// parts adds what is in the value at path: its words, fields and items. A field of a document
// that is always there stays so, and a key of the configuration that may be left out.
func (o offers) parts(path string, s *validate.Schema, above []*validate.Schema) {
	if s.Const != nil {
		o[fmt.Sprintf("value %v of %s", *s.Const, path)] = ""
	}
	if s.Enum != nil {
		for _, word := range s.Enum.Values {
			o[fmt.Sprintf("value %v of %s", word, path)] = ""
		}
	}
	for key, value := range s.Properties {
		note, required := "", slices.Contains(s.Required, key)
		switch config := strings.HasPrefix(path, "config"); {
		case config && !required:
			note = ", may be left out"
		case !config && required:
			note = ", always"
		}
		o.schema(path+"."+key, value, note, above...)
	}
	if s.Items2020 != nil {
		o.schema(path+"[]", s.Items2020, "", above...)
	}
	if values, ok := s.AdditionalProperties.(*validate.Schema); ok {
		o.schema(path+".*", values, "", above...)
	}
}

// environment adds the variables that this version reads, by the log that test binaries write of
// what they read. For that the running test is started again, as a process of its own.
func (o offers) environment(t *testing.T) {
	t.Helper()
	dir := t.TempDir()
	log := filepath.Join(dir, "log")
	reader := exec.Command(os.Args[0], "-test.run=^"+t.Name()+"$", "-test.testlogfile="+log)
	reader.Env = append(os.Environ(), "XDG_STATE_HOME="+filepath.Join(dir, "state"), "HTTPS_PROXY=", "NO_COLOR=", "TERM=",
		"STATE_DIRECTORY=", "VIPCTL_HEARTBEAT=", "VIPCTL_NOTIFY=", reading+"=1")
	if out, err := reader.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	data, err := os.ReadFile(log)
	if err != nil {
		t.Fatal(err)
	}
	read := func(name, entry string) {
		if strings.Contains(string(data), entry+"\n") {
			o["variable "+name] = ""
		}
	}
	for _, name := range []string{
		"HTTPS_PROXY", "KUBECONFIG", "NO_COLOR", "NO_PROXY", "OMNI_SERVICE_ACCOUNT_KEY", "SIDEROV1_KEYS_DIR", "SIDERO_SERVICE_ACCOUNT_KEY",
		"STATE_DIRECTORY", "TALOSCONFIG", "TALOS_HOME", "TERM", "VIPCTL_CONFIG", "VIPCTL_HEARTBEAT", "VIPCTL_LAB", "VIPCTL_NOTIFY", "https_proxy", "no_proxy",
	} {
		read(name, "getenv "+name)
	}
	read("XDG_CONFIG_HOME", "/config/vipctl/config.yaml")
	read("XDG_STATE_HOME", "/state/vipctl/runs")
}

// reading is set in the process whose reads are logged.
const reading = "VIPCTL_TEST_READING"

// readEnvironment runs what reads every variable. Nobody answers.
func readEnvironment(t *testing.T) {
	t.Helper()
	const config = "context: a\ncontexts:\n  a: {endpoints: ['127.0.0.1:1'], nodes: [127.0.0.1]}\n" +
		"  b: {endpoints: ['127.0.0.1:1'], nodes: [127.0.0.1], auth: {siderov1: {identity: b}}}\n"
	with := " --timeout 1s --talosconfig " + factorytest.Write(t, "talosconfig", config)
	for _, line := range []string{"owner", "owner" + with, "doctor --context b" + with, "runs list", "monitor report", "monitor --notify-test"} {
		os.Args = append([]string{"vipctl"}, strings.Fields(line)...)
		Main()
	}
}

// String has a line for each thing.
func (o offers) String() string {
	var text strings.Builder
	for _, name := range slices.Sorted(maps.Keys(o)) {
		text.WriteString(strings.TrimSuffix(name+" = "+o[name], " = ") + "\n")
	}
	return text.String()
}
