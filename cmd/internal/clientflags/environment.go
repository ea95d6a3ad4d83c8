package clientflags

import (
	"context"
	"os"
)

type environmentKey struct{}

// WithEnvironment returns the context for a command whose flags take their defaults from getenv, such as a profile.
func WithEnvironment(ctx context.Context, getenv func(variable string) string) context.Context {
	return context.WithValue(ctx, environmentKey{}, getenv)
}

// Environment returns the function of WithEnvironment, or else os.Getenv.
func Environment(ctx context.Context) func(variable string) string {
	if getenv, ok := ctx.Value(environmentKey{}).(func(string) string); ok {
		return getenv
	}
	return os.Getenv
}
