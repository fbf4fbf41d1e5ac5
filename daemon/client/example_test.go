package client_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log"

	"weedd/daemon/client"
	"weedd/daemon/client/clienttest"
	"weedd/volume"
)

// This example stores a file, reads it and deletes it, while one of three masters is down.
func Example() {
	fake := clienttest.New(3, 2, nil) // in place of a cluster
	defer fake.Close()
	fake.Masters[1].Close()

	c, err := client.New(client.Options{Masters: fake.Addrs()}) // such as "10.0.0.1:9333"
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()
	ctx := context.Background()

	stored, err := c.Put(ctx, client.Spec{Collection: "notes"}, client.Bytes("hello.txt", []byte("hello")))
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("stored", stored.Size, "bytes as", stored.ID)

	var content []byte
	err = c.Get(ctx, stored.ID, func(file client.Object) (err error) {
		content, err = io.ReadAll(file.Body) // called again if a transfer is interrupted
		return err
	})
	if err != nil {
		log.Fatal(err)
	}
	fmt.Printf("read %q\n", content)

	if err := c.Delete(ctx, stored.ID); err != nil {
		log.Fatal(err)
	}
	_, err = c.Stat(ctx, stored.ID)
	fmt.Println("deleted:", errors.Is(err, volume.ErrNotFound))

	// Output:
	// stored 5 bytes as 3,0112345678
	// read "hello"
	// deleted: true
}
