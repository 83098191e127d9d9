package keystore

import (
	"bytes"
	"encoding/asn1"
	"errors"
)

// unmarshalBER is asn1.Unmarshal for the looser encoding that PKCS#12 allows and Bouncy Castle writes: values of indefinite
// length, which end with two zeros, and octet strings in pieces.
func unmarshalBER(ber []byte, into any) error {
	der, _, err := toDER(ber, 0)
	if err == nil {
		_, err = asn1.Unmarshal(der, into)
	}
	return err
}

const (
	berCompound = 0x20 // in the first byte of a value
	berLong     = 0x80 // in the second: the count of bytes of the length follows; none for an indefinite one
	berDepthMax = 32
)

var errBER = errors.New("the encoding is damaged")

// toDER converts the first value.
func toDER(ber []byte, depth int) (der, rest []byte, err error) {
	if len(ber) < 2 || depth > berDepthMax {
		return nil, nil, errBER
	}
	first, size, rest := ber[0], int64(ber[1]), ber[2:]
	indefinite := size == berLong && first&berCompound != 0
	if count := int(size - berLong); count >= 0 {
		if count > min(4, len(rest)) {
			return nil, nil, errBER
		}
		size = 0
		for _, b := range rest[:count] {
			size = size<<8 | int64(b)
		}
		rest = rest[count:]
	}
	if size > int64(len(rest)) {
		return nil, nil, errBER
	}
	value := asn1.RawValue{Class: int(first >> 6), Tag: int(first & 0x1f), IsCompound: first&berCompound != 0, Bytes: rest[:size]}
	inner, rest := rest[:size], rest[size:]
	if indefinite {
		inner = rest
	}
	if value.IsCompound {
		value.Bytes = nil
		for indefinite && !bytes.HasPrefix(inner, []byte{0, 0}) || !indefinite && len(inner) > 0 {
			var part []byte
			if part, inner, err = toDER(inner, depth+1); err != nil {
				return nil, nil, err
			}
			value.Bytes = append(value.Bytes, part...)
		}
	}
	if indefinite {
		rest = inner[2:]
	}
	if first == berCompound|asn1.TagOctetString {
		value.IsCompound, value.Bytes = false, joinOctets(value.Bytes)
	}
	der, err = asn1.Marshal(value)
	return der, rest, err
}

// joinOctets joins the contents of a sequence of values in DER.
func joinOctets(pieces []byte) (all []byte) {
	for len(pieces) > 0 {
		var piece asn1.RawValue
		var err error
		if pieces, err = asn1.Unmarshal(pieces, &piece); err != nil {
			break
		}
		all = append(all, piece.Bytes...)
	}
	return all
}
