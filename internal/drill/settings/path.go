package settings

import (
	"fmt"
	"net/url"
	"strings"

	"github.com/vipctl/vipctl/internal/util/text"
)

// Path locates a setting. It consists of the header of the document and the keys, each escaped and followed by a slash. The
// header of the v1alpha1 document is empty.
type Path string

const tokenPath Path = "///machine/token/"

var headerKeys = []string{"apiVersion", "kind", "name"}

var (
	// wholeMappings matches the keys of the mappings in which Talos cannot merge or delete a single key.
	wholeMappings = text.LazyRegexp(`^(auditPolicy|configuration|config|extraConfig|backendExtraConfig|credentialProviderConfig|` +
		`baseRuntimeSpecOverrides|overrides|pod|webhook|requests|limits|ca|\w+CA|serviceAccount|clientIdentity)$`)
	// stringMaps matches the keys of the mappings whose keys the user chooses. talosctl keeps their values as they are.
	stringMaps = text.LazyRegexp(`^(extraArgs|nodeLabels|nodeAnnotations|nodeTaints|labels|annotations|taints|env|variables|sysctls|sysfs|params)$`)
)

// cutHeader removes the header from a document, and returns the path of that document.
func cutHeader(document map[string]any) (path Path) {
	for _, key := range headerKeys {
		value := ""
		if document[key] != nil {
			value = fmt.Sprint(document[key])
		}
		path = path.child(value)
		delete(document, key)
	}
	return path
}

func (p Path) child(key string) Path { return p + Path(url.PathEscape(key)) + "/" }

func (p Path) contains(other Path) bool { return strings.HasPrefix(string(other), string(p)) }

// split returns the values of headerKeys, and the keys within the document.
func (p Path) split() (header, keys []string) {
	parts := strings.Split(strings.TrimSuffix(string(p), "/"), "/")
	for i := range parts {
		parts[i], _ = url.PathUnescape(parts[i]) // child has escaped the part
	}
	header = make([]string, len(headerKeys))
	return header, parts[copy(header, parts):]
}

func (p Path) isDocument() bool {
	_, keys := p.split()
	return len(keys) == 0
}

func (p Path) isWholeMapping() bool {
	_, keys := p.split()
	return len(keys) > 0 && wholeMappings().MatchString(keys[len(keys)-1]) && p != "///machine/registries/config/"
}

func (p Path) isInStringMap() bool {
	_, keys := p.split()
	return len(keys) > 1 && stringMaps().MatchString(keys[len(keys)-2])
}

// Name returns the path as the Talos documentation writes it, such as "machine.certSANs" or "LinkConfig/eth0.mtu".
func (p Path) Name() string {
	header, keys := p.split()
	document := strings.Join(text.Without(header[1:], ""), "/")
	return strings.Join(text.Without(append([]string{document}, keys...), ""), ".")
}
