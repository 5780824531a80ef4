package remedy

import "slices"

// call is one call of a program. Its arguments are not quoted.
type call struct {
	program string
	args    []string
}

// withFlag returns the call with a flag, unless the value is empty or the call already has the flag.
func (c call) withFlag(name, value string) call {
	if value != "" && !slices.Contains(c.args, name) {
		c.args = append(slices.Clone(c.args), name+"="+value)
	}
	return c
}
