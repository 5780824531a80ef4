package wrap

import "testing"

func TestText(t *testing.T) {
	const sentence = "the owner released the VIP after its lease expired"
	for _, tt := range []struct {
		name, text    string
		width, indent int
		want          string
	}{
		{"disabled", sentence, 0, 4, sentence},
		{"exact fit", sentence, len(sentence), 0, sentence},
		{"indent reduces the width", sentence, 28, 4, "the owner released the\n    VIP after its lease\n    expired"},
		{"minimum width", sentence, 5, 0, "the owner released\nthe VIP after its\nlease expired"},
		{"long word", "a-word-that-is-wider-than-the-line ends", 20, 0, "a-word-that-is-wider-than-the-line\nends"},
		{"no-break space", "then run the vipctl" + NoBreakSpace + "doctor", 20, 0, "then run the\nvipctl" + NoBreakSpace + "doctor"},
	} {
		if got := Text(tt.text, tt.width, tt.indent); got != tt.want {
			t.Errorf("%s: Text() = %q; want %q", tt.name, got, tt.want)
		}
	}
}
