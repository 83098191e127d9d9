package pipeline

import (
	"crypto/hmac"
	"crypto/md5"
	"crypto/sha1"
	"crypto/sha256"
	"crypto/sha512"
	"encoding/base64"
	"encoding/binary"
	"encoding/hex"
	"hash"
	"slices"
	"strings"
	"unicode"

	"github.com/twmb/murmur3"
)

var fingerprintFilter = filter{"fingerprint", "Sets a hash of fields.", []option{
	{"source", anArray, `"message"`, "The fields. Unless they are concatenated, the last that exists counts, and an array gives an array."},
	{"target", aText, "", "The field that gets the hash: `[event][hash]`, or `fingerprint` without ECS."},
	{"method", "SHA1, SHA256, SHA384, SHA512, MD5, MURMUR3, MURMUR3_128, IPV4_NETWORK, UUID, PUNCTUATION", "SHA1", "UUID is as in the uuid filter."},
	{"key", aText, "", "The key of an HMAC with SHA or MD5, or the length of the prefix for IPV4_NETWORK."},
	{"base64encode", aBoolean, "false", "Whether the hash is in Base64 instead of hexadecimal."},
	{"concatenate_sources", aBoolean, "false", "Whether the names and values of all sources are hashed together."},
	{"concatenate_all_fields", aBoolean, "false", "Whether those of all fields are."},
}, newFingerprint}

// hasher returns the fingerprint of a value that is neither an array nor an object.
type hasher func(e *event, v value) value

func newFingerprint(a *arguments) run {
	target, method, names := fieldOf(a.byECS("fingerprint", "[event][hash]")), a.text("method"), a.texts("source")
	if a.has("target") {
		target = a.field("target")
	}
	if method == "UUID" {
		seed := a.seed()
		return func(e *event) bool { e.set(target, e.uuid(seed)); return true }
	}
	all := a.flag("concatenate_all_fields") && method != "PUNCTUATION"
	joined := all || a.flag("concatenate_sources") && method != "PUNCTUATION"
	if joined || method == "PUNCTUATION" {
		slices.Sort(names)
	}
	var sources []*field
	for _, name := range names {
		sources = append(sources, a.fieldAt(a.at("source"), name))
	}
	sum := newHasher(a, method)
	return func(e *event) bool {
		switch {
		case all:
			e.set(target, sum(e, concatenate(e, sortedMembers(e, e.data))))
		case joined:
			named := e.node()
			for i, source := range sources {
				named.members = append(named.members, member{names[i], e.get(source)})
			}
			e.set(target, sum(e, concatenate(e, named.members)))
		default:
			for _, source := range sources {
				if v := e.get(source); v.kind != kindMissing {
					e.set(target, sum.each(e, v))
				}
			}
		}
		return true
	}
}

func (sum hasher) each(e *event, v value) value {
	if v.kind != kindArray {
		return sum(e, canonical(e, v))
	}
	sums := e.array()
	for _, item := range v.node.members {
		sums.node.add(sum(e, canonical(e, item.value)))
	}
	return sums
}

func sortedMembers(e *event, object *node) []member {
	sorted := e.node()
	e.take(len(object.members) * memberBytes)
	sorted.members = append(sorted.members, object.members...)
	slices.SortFunc(sorted.members, func(a, b member) int { return strings.Compare(a.name, b.name) })
	return sorted.members
}

// concatenate gives |name|value|name|value|.
func concatenate(e *event, members []member) value {
	b := e.bytes
	for _, m := range members {
		e.requireTextMemory(b, m.value, "")
		b = appendCanonical(append(append(append(b, '|'), m.name...), '|'), e, m.value)
	}
	return textValue(e.keep(append(b, '|')))
}

func canonical(e *event, v value) value {
	if v.node == nil {
		return v
	}
	e.requireTextMemory(e.bytes, v, "")
	return textValue(e.keep(appendCanonical(e.bytes, e, v)))
}

func appendCanonical(dst []byte, e *event, v value) []byte {
	if v.node == nil {
		return appendRubyText(dst, v)
	}
	members := v.node.members
	if v.kind == kindObject {
		members = sortedMembers(e, v.node)
	}
	for i, m := range members {
		if i > 0 {
			dst = append(dst, '|')
		}
		if v.kind == kindObject {
			dst = append(append(dst, m.name...), '|')
		}
		dst = appendCanonical(dst, e, m.value)
	}
	return dst
}

func newHasher(a *arguments, method string) hasher {
	encode, buf := hex.AppendEncode, make([]byte, 0, sha512.Size)
	if a.flag("base64encode") {
		encode = base64.StdEncoding.AppendEncode
	}
	switch method {
	case "PUNCTUATION":
		return punctuation
	case "IPV4_NETWORK":
		return newNetworkHasher(a)
	case "MURMUR3":
		return func(e *event, v value) value { return intValue(int64(murmur3.Sum32(murmurInput(e, v, buf, false)))) }
	case "MURMUR3_128":
		return func(e *event, v value) value {
			const seed = 2
			low, high := murmur3.SeedSum128(seed, seed, murmurInput(e, v, buf, true))
			return textValue(e.keep(encode(e.bytes, binary.LittleEndian.AppendUint64(binary.LittleEndian.AppendUint64(buf, low), high))))
		}
	}
	digest := map[string]func() hash.Hash{"SHA1": sha1.New, "SHA256": sha256.New, "SHA384": sha512.New384, "SHA512": sha512.New, "MD5": md5.New}[method]
	h := digest()
	if a.has("key") {
		h = hmac.New(digest, []byte(a.text("key")))
	}
	return func(e *event, v value) value {
		text := e.rubyText(v)
		e.step(len(text))
		h.Reset()
		h.Write(bytesOf(text))
		return textValue(e.keep(encode(e.bytes, h.Sum(buf))))
	}
}

// murmurInput gives an integer as 8 bytes, or as 4 if short allows that and it fits.
func murmurInput(e *event, v value, buf []byte, short bool) []byte {
	switch {
	case v.kind != kindInt:
		return bytesOf(e.rubyText(v))
	case short && v.num == int64(int32(v.num)):
		return binary.LittleEndian.AppendUint32(buf, uint32(v.num))
	}
	return binary.LittleEndian.AppendUint64(buf, uint64(v.num))
}

func punctuation(e *event, v value) value {
	s := e.rubyText(v)
	b := e.bytes
	for _, r := range s {
		if unicode.IsPunct(r) || unicode.IsSymbol(r) {
			b = append(b, string(r)...)
		}
	}
	return textValue(e.keep(b))
}

func newNetworkHasher(a *arguments) hasher {
	bits := leadingInteger(a.text("key")).num
	if !a.has("key") || bits < 0 || bits > 128 {
		a.reject(a.at("key"), "IPV4_NETWORK takes the length of the prefix as key, such as 24.")
	}
	return func(e *event, v value) value {
		address, _ := readNetwork(v.text)
		network, err := address.Addr().Prefix(int(bits))
		if err != nil || !network.IsValid() {
			e.raise("%.100q is no address with %d bits", e.rubyText(v), bits)
		}
		return textValue(e.keep(network.Addr().AppendTo(e.bytes)))
	}
}
