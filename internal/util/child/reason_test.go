package child

import "testing"

func TestFailureReason(t *testing.T) {
	for _, tt := range []struct{ name, output, want string }{
		{name: "no output", want: ""},
		{name: "the last line", output: "pulling\nno room\n\n", want: "no room"},
		{
			name: "talosctl prints its usage after the error",
			output: "unknown flag: --imag\n\nUsage:\n  talosctl upgrade [flags]\n\n" +
				"Flags:\n  -i, --image string   the container image\n\n" +
				"Global Flags:\n      --talosconfig string   The path\n\n",
			want: "unknown flag: --imag",
		},
		{
			name:   "kubectl refers to its help",
			output: "error: unknown flag: --x\nSee 'kubectl get --help' for usage.\n",
			want:   "error: unknown flag: --x",
		},
		{
			name:   "ls refers to its help",
			output: "ls: unrecognized option '--x'\nTry 'ls --help' for more information.\n",
			want:   "ls: unrecognized option '--x'",
		},
		{
			name:   "the usage precedes the error",
			output: "usage: flash [-h] node\nflash: error: the following arguments are required: node\n",
			want:   "flash: error: the following arguments are required: node",
		},
		{
			name:   "only the usage",
			output: "Usage: ./update-firmware NODE\n  -f  even if it is current\n",
			want:   "Usage: ./update-firmware NODE",
		},
		{
			name:   "a list of errors",
			output: "2 errors occurred:\n\t* 10.5.0.2: no space left on device\n\t* 10.5.0.3: timed out\n\n",
			want:   "* 10.5.0.3: timed out",
		},
	} {
		if got := FailureReason(tt.output); got != tt.want {
			t.Errorf("%s: FailureReason = %q; want %q", tt.name, got, tt.want)
		}
	}
}
