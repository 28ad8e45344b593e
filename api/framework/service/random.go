package service

import (
	"fmt"
	"io"

	"github.com/google/uuid"
)

// NewUUID returns a random UUID (RFC 9562, version 4).
func NewUUID(random io.Reader) (string, error) {
	id, err := uuid.NewRandomFromReader(random)
	if err != nil {
		return "", fmt.Errorf("api: make a UUID: %w", err)
	}
	return id.String(), nil
}
