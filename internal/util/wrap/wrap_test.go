package wrap

import "testing"

func TestText(t *testing.T) {
	const sentence = "the owner released the VIP after its lease expired"
	for _, tt := range []struct {
		name, text    string
		width, indent int
		want          string
	}{
		{name: "disabled", text: sentence, indent: 4, want: sentence},
		{name: "exact fit", text: sentence, width: len(sentence), want: sentence},
		{
			name:   "indent reduces the width",
			text:   sentence,
			width:  28,
			indent: 4,
			want:   "the owner released the\n    VIP after its lease\n    expired",
		},
		{
			name:  "minimum width",
			text:  sentence,
			width: 5,
			want:  "the owner released\nthe VIP after its\nlease expired",
		},
		{
			name:  "long word",
			text:  "a-word-that-is-wider-than-the-line ends",
			width: 20,
			want:  "a-word-that-is-wider-than-the-line\nends",
		},
		{
			name:  "no-break space",
			text:  "then run the vipctl" + NoBreakSpace + "doctor",
			width: 20,
			want:  "then run the\nvipctl" + NoBreakSpace + "doctor",
		},
	} {
		if got := Text(tt.text, tt.width, tt.indent); got != tt.want {
			t.Errorf("%s: Text() = %q; want %q", tt.name, got, tt.want)
		}
	}
}
