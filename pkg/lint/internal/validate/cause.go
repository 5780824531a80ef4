package validate

import (
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/lint/internal/model"
	"github.com/vipctl/vipctl/pkg/lint/internal/schema"
	"github.com/vipctl/vipctl/pkg/lint/internal/tree"
)

// Talos's messages have no positions and follow no common format. To find the value that causes a message, lint reverts
// one value at a time to the base configuration and validates the result again.

// maxSearchBytes limits the YAML that is validated again to find the causes in one machine's configuration.
const maxSearchBytes = 4 << 20

// cause is a smallest part of a configuration without which a violation disappears.
type cause struct {
	key, value *tree.Node // key is nil for a document or a list item
	parentKey  string     // the closest mapping key
	// replace returns the searched documents with another value in place of this one. A nil value removes it.
	replace func(*tree.Node) []*tree.Node
	// isApproximate is true if the search reached maxSearchBytes, so that the cause may be any part of value.
	isApproximate bool
}

// causeSearch finds the causes of the violations in one configuration.
type causeSearch struct {
	base      []*tree.Node
	mode      runtimeMode
	usedBytes int
	message   string // the current message
	count     int    // its occurrences in the unmodified documents
}

// findCauses returns the causes of a violation. A conflict between settings has several causes.
func (s *causeSearch) findCauses(v violation, documents []*tree.Node, all verdict) (causes []cause) {
	s.message, s.count = v.message, 0
	for _, other := range all.violations {
		if other == v {
			s.count++
		}
	}
	if v.document != nil {
		documents = []*tree.Node{v.document}
	}
	list := tree.Sequence(documents[0], documents...)
	for i, d := range documents {
		c := cause{value: d, replace: func(n *tree.Node) []*tree.Node { return list.WithChild(i, n).Children }}
		base := model.Find(s.base, d.HasSameKindAndName)
		if v.document != nil || s.isResolvedIn(c.replace(base)) {
			causes = append(causes, s.findSmallestCauses(c, base)...)
		}
	}
	if causes == nil {
		return []cause{{value: list, isApproximate: true}}
	}
	return causes
}

// findSmallestCauses returns the smallest causes within c. base is the corresponding value of the base configuration, or nil.
func (s *causeSearch) findSmallestCauses(c cause, base *tree.Node) (causes []cause) {
	for i, value := range c.value.Children {
		if s.usedBytes > maxSearchBytes {
			c.isApproximate = true
			break
		}
		child := cause{value: value, parentKey: c.parentKey}
		child.replace = func(n *tree.Node) []*tree.Node { return c.replace(c.value.WithChild(i, n)) }
		var original *tree.Node
		if c.value.Kind == yaml.MappingNode {
			child.key, child.parentKey = c.value.Keys[i], c.value.Keys[i].Value
			original = base.Get(child.parentKey)
		}
		isUnchanged := original != nil && value.Equal(original)
		if !isUnchanged && s.isResolvedIn(child.replace(original)) {
			causes = append(causes, s.findSmallestCauses(child, original)...)
		}
	}
	if causes == nil {
		return []cause{c}
	}
	return causes
}

// isResolvedIn reports whether the current message occurs less often in the modified documents.
func (s *causeSearch) isResolvedIn(documents []*tree.Node) bool {
	if s.usedBytes > maxSearchBytes {
		return false
	}
	v := runTalosValidation(documents, s.mode)
	s.usedBytes += v.size
	return v.isComplete && v.countViolations(s.message) < s.count
}

// mentionIndex returns the position in message of the last mention of the cause's value or key, or -1.
func (c cause) mentionIndex(message string) int {
	index := c.valueMentionIndex(message)
	if c.key != nil {
		index = max(index, strings.LastIndex(message, `"`+c.key.Value+`"`), strings.LastIndex(message, "'"+c.key.Value+"'"))
	}
	return index
}

// valueMentionIndex returns the position at which message quotes the value or ends with it, or -1.
func (c cause) valueMentionIndex(message string) int {
	value := c.value.Text()
	switch {
	case value == "":
		return -1
	case strings.HasSuffix(message, " "+value):
		return len(message) - len(value)
	}
	return strings.LastIndex(message, `"`+value+`"`)
}

// narrowToMentionedKey narrows a mapping to the scalar whose key the message names. The search stops at the mapping if Talos reports
// an absent value and an invalid value with the same message.
func (c cause) narrowToMentionedKey(message string) cause {
	words := strings.Fields(message)
	for i, key := range c.value.Keys {
		value := c.value.Children[i]
		isNamed := slices.Contains(words, key.Value)
		if c.key == nil { // a message about a document or a list item can contain keys such as name in passing
			isNamed = strings.HasPrefix(message, key.Value+" ") && value.Text() != ""
		}
		if value.Kind == yaml.ScalarNode && isNamed {
			replace := func(n *tree.Node) []*tree.Node { return c.replace(c.value.WithChild(i, n)) }
			return cause{key: key, value: value, parentKey: key.Value, replace: replace}
		}
	}
	return c
}

// mayHaveUnknownValue reports whether the cause may be a variable or a redacted secret, whose real value could be valid.
func (c cause) mayHaveUnknownValue() bool {
	if c.key.HasPlaceholder() || isStandIn(c.value) {
		return true
	}
	if c.isApproximate {
		return slices.ContainsFunc(c.value.Scalars(), isStandIn)
	}
	if c.value.Kind == yaml.ScalarNode {
		return schema.SecretKeyPattern().MatchString(c.parentKey) && redactedPattern().MatchString(c.value.Text())
	}
	for key, value := range c.value.Pairs() {
		isSecret := schema.SecretKeyPattern().MatchString(key.Text()) // the search would have found an invalid secret
		if isStandIn(value) && !isSecret {
			return true
		}
	}
	return false
}

func isStandIn(n *tree.Node) bool { return n.StandIn != "" }

// location returns the node at which to report the cause. It skips enclosing values that have no other content.
func (c cause) location() *tree.Node {
	n := c.value
	for len(n.Children) == 1 {
		n = n.Children[0]
	}
	return n
}

// redactedPattern matches what users write in place of a secret.
var redactedPattern = text.LazyRegexp(`(?i)^[x.=]*$|\.\.\.|redact|removed|change.?me|replace|secret|your|example`)
