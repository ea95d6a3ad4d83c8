package main

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/vtop-log/vtop/cmd/internal/byteform"
	"github.com/vtop-log/vtop/cmd/internal/records"
)

// Each flag that takes bytes has a variant for each form in which vtop shows them, such as --key-hex.

var formExamples = map[byteform.Form]string{
	byteform.Hex:     `in hexadecimal, such as 00ff or "hex 00 ff"`,
	byteform.Base64:  "in base64, as -o json shows binary data",
	byteform.Escaped: `with escapes such as \x00, as the table shows binary data`,
}

// addByteFlags adds the variants of flags. The help lists those of --key, and says that the others have them too.
func addByteFlags(cmd *cobra.Command, names ...string) {
	for _, name := range names {
		for _, form := range byteform.Encoded {
			variant, usage := variantOf(name, form), fmt.Sprintf("--%s %s", name, formExamples[form])
			if name == "header" {
				cmd.Flags().StringArray(variant, nil, usage)
			} else {
				cmd.Flags().String(variant, "", usage)
			}
			cmd.Flag(variant).Hidden = name != "key"
		}
	}
}

func variantOf(flag string, form byteform.Form) string { return flag + "-" + string(form) }

// encodedFlag returns the bytes of the variant of a flag that was given, or nil.
func encodedFlag(cmd *cobra.Command, name string) (data []byte, err error) {
	given := ""
	if cmd.Flags().Changed(name) {
		given = name
	}
	for _, form := range byteform.Encoded {
		variant := variantOf(name, form)
		if !cmd.Flags().Changed(variant) {
			continue
		} else if given != "" {
			return nil, usagef("--%s and --%s are the same flag in two forms: choose one", given, variant)
		}
		text := cmd.Flag(variant).Value.String()
		given = variant
		switch data, err = form.Decode(text); {
		case err != nil:
			return nil, usagef("--%s %w", variant, err)
		case len(data) == 0 && text != `""`:
			return nil, usagef("--%s is empty: is a variable empty? For no bytes, write --%s ''", variant, name)
		case form == byteform.Base64 && strings.TrimSpace(text) == "null":
			return nil, usagef("--%s is null, as jq prints a missing field: -o json has base64 only for bytes that are not "+
				"UTF-8, and else a string for --%s", variant, variantOf(name, byteform.Escaped))
		}
	}
	return data, nil
}

// encodedHeaders returns the headers of the variants of --header.
func encodedHeaders(cmd *cobra.Command) (headers []records.Header, _ error) {
	for _, form := range byteform.Encoded {
		variant := variantOf("header", form)
		texts, _ := cmd.Flags().GetStringArray(variant) // fails only for an unknown flag
		for _, text := range texts {
			h, err := records.ParseEncodedHeader(text, form)
			if err != nil {
				return nil, usagef("--%s %w", variant, err)
			}
			headers = append(headers, h)
		}
	}
	return headers, nil
}

// warnOfShownBytes warns if the value of a flag is written as text, but looks like the bytes that vtop shows so.
func warnOfShownBytes(cmd *cobra.Command, flag, text string) {
	if other := byteform.Guess(text); other.Likely {
		warnf(cmd, "--%s is written as the text that it is; for the bytes %s, use --%s", flag, byteform.Show(other.Bytes),
			variantOf(flag, other.Form))
	}
}
