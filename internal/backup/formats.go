package backup

import "bytes"

// signature is the magic number of a file format.
type signature struct {
	offset int
	magic  string
}

func (s signature) matches(header []byte) bool {
	return len(header) >= s.offset && bytes.HasPrefix(header[s.offset:], []byte(s.magic))
}

// databaseSignature is bbolt's magic number in little-endian byte order, which follows the header of the first page.
var databaseSignature = signature{offset: 16, magic: "\xed\xda\x0c\xed"}

// wrappers are the formats in which backup tools store a snapshot. Talos restores none of them.
var wrappers = []struct {
	signature
	description string
}{
	{signature{magic: "\x1f\x8b"}, "compressed with gzip, so decompress it first"},
	{signature{magic: "\x28\xb5\x2f\xfd"}, "compressed with zstd, so decompress it first"},
	{signature{magic: "\xfd7zXZ\x00"}, "compressed with xz, so decompress it first"},
	{signature{magic: "BZh"}, "compressed with bzip2, so decompress it first"},
	{signature{magic: "\x04\x22\x4d\x18"}, "compressed with lz4, so decompress it first"},
	{signature{magic: "PK\x03\x04"}, "a zip archive, so extract the snapshot first"},
	{signature{offset: 257, magic: "ustar"}, "a tar archive, so extract the snapshot first"},
	{signature{magic: "age-encryption.org/"}, "encrypted with age, so decrypt it first"},
	{signature{magic: "-----BEGIN AGE ENCRYPTED"}, "encrypted with age, so decrypt it first"},
}

// describeFormat returns the reason why a file without databaseSignature cannot be restored.
func describeFormat(header []byte) string {
	for _, wrapper := range wrappers {
		if wrapper.matches(header) {
			return "the file is " + wrapper.description
		}
	}
	return "the file is not an etcd snapshot or database, or its header is damaged"
}
