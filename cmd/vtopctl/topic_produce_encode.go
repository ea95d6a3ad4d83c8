package main

import (
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/vtop-log/vtop/cmd/internal/byteform"
	"github.com/vtop-log/vtop/cmd/internal/clientflags"
	"github.com/vtop-log/vtop/cmd/internal/records"
	"github.com/vtop-log/vtop/cmd/internal/schemas"
	"github.com/vtop-log/vtop/internal/base/input"
	"github.com/vtop-log/vtop/internal/base/plain"
)

// encodeFlags are the flags of topic produce that name schemas.
type encodeFlags struct {
	registry   clientflags.Registry
	key, value schemaFlags
}

// schemaFlags choose the schema of keys or of values.
type schemaFlags struct {
	// name is that of the first flag, and the start of the others.
	name, part                string
	subject, version, message string
}

func (e *encodeFlags) bind(cmd *cobra.Command) {
	e.value, e.key = schemaFlags{name: "schema", part: "value"}, schemaFlags{name: "key-schema", part: "key"}
	for _, s := range []*schemaFlags{&e.value, &e.key} {
		cmd.Flags().Var(input.TextFlag(&s.subject), s.name,
			fmt.Sprintf("encode each %s with a schema of this `subject`, such as orders-%[1]s", s.part))
		cmd.Flags().Var(input.TextFlag(&s.version), s.name+"-version", "`version` of --"+s.name+" (default latest)")
		cmd.Flags().Var(input.TextFlag(&s.message), s.name+"-message",
			"`name` of the Protobuf message, if --"+s.name+" has several")
	}
	e.registry.Bind(cmd)
}

// apply fetches the schemas, and gives the input its encoders.
func (e *encodeFlags) apply(cmd *cobra.Command, in *records.Input) error {
	if err := errors.Join(e.value.check(cmd), e.key.check(cmd)); err != nil {
		return err
	} else if e.value.subject+e.key.subject == "" && cmd.Flags().Changed("schema-registry") && e.registry.URLs != "" {
		return usagef("--schema-registry alone encodes nothing: add --schema SUBJECT, or remove it to write bytes")
	} else if e.value.subject+e.key.subject == "" {
		return nil
	}
	registry, err := e.registry.Open(cmd)
	if err != nil {
		return err
	} else if registry == nil {
		return usagef("--schema and --key-schema need --schema-registry URL")
	}
	if in.EncodeValue, err = e.value.encoder(cmd, registry); err != nil {
		return err
	}
	if in.EncodeKey, err = e.key.encoder(cmd, registry); err != nil || in.EncodeKey == nil || in.Key == nil {
		return err
	}
	if in.Key, err = in.EncodeKey(records.Field{Bytes: in.Key}); err != nil {
		return usagef("--key %w", err)
	}
	in.OtherKey = byteform.Reading{}
	return nil
}

// knowsRegistry reports whether the user works with a registry, even if this command encodes nothing.
func (e *encodeFlags) knowsRegistry(cmd *cobra.Command) bool {
	return e.registry.URLs != "" || !e.registry.Flags.Changed("schema-registry") &&
		clientflags.Environment(cmd.Context())(variableFor("schema-registry")) != ""
}

func (s *schemaFlags) check(cmd *cobra.Command) error {
	switch {
	case s.subject == "" && cmd.Flags().Changed(s.name):
		return usagef("--%s is empty: is a variable empty?", s.name)
	case s.subject == "" && s.version+s.message != "":
		return usagef("--%s-version and --%[1]s-message need --%[1]s SUBJECT", s.name)
	}
	for _, form := range byteform.Encoded {
		if variant := variantOf(s.part, form); s.subject != "" && cmd.Flags().Changed(variant) {
			return usagef("--%s is bytes, and --%s encodes JSON: choose one", variant, s.name)
		}
	}
	return nil
}

// encoder returns nil without a subject.
func (s *schemaFlags) encoder(cmd *cobra.Command, registry *schemas.Registry) (records.Encoder, error) {
	if s.subject == "" {
		return nil, nil
	}
	choice := schemas.Choice{Subject: s.subject, Message: s.message, Exact: s.version != ""}
	if _, err := input.Choice(s.version, "latest"); err != nil && cmd.Flags().Changed(s.name+"-version") {
		n, err := input.Int(s.version)
		if choice.Version = int(n); err != nil || n < 1 {
			return nil, usagef("--%s-version %q: want a number from 1, or latest", s.name, s.version)
		}
	}
	encoder, err := registry.NewEncoder(cmd.Context(), choice)
	if errors.As(err, new(schemas.MessageError)) {
		return nil, usagef("--%s-message: %w", s.name, err)
	} else if err != nil {
		return nil, new(kafkaLogin).failure(fmt.Errorf("--%s: %w", s.name, err))
	}
	fmt.Fprintf(cmd.ErrOrStderr(), "note: encoding each %s with %s\n", s.part, plain.Line(encoder.Name))
	return func(f records.Field) ([]byte, error) { return encoder.Encode(cmd.Context(), f) }, nil
}
