// Applies two ConfigMaps atomically, then lists and watches. See docs/guides/grpc.md.
package main

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/hex"
	"fmt"
	"io"
	"log"
	"os"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	pb "example/pontoon/v1"
)

const timeout = 10 * time.Second

var target = &pb.Target{Version: "v1", Resource: "configmaps", Namespace: "demo"}

type client struct {
	stubs    []pb.ObjectsClient // The first is in use.
	revision uint64             // All changes up to it have arrived.
}

func connect(servers []string) *client {
	ca, err := os.ReadFile("ca.crt")
	check(err)
	pair, err := tls.LoadX509KeyPair("app.crt", "app.key")
	check(err)
	config := &tls.Config{RootCAs: x509.NewCertPool(), Certificates: []tls.Certificate{pair}}
	if !config.RootCAs.AppendCertsFromPEM(ca) {
		log.Fatal("ca.crt has no certificate")
	}
	c := &client{}
	for _, server := range servers {
		// Pings find a server that vanished without closing the connection.
		pings := grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: timeout})
		conn, err := grpc.Dial(server, grpc.WithTransportCredentials(credentials.NewTLS(config)), pings)
		check(err)
		c.stubs = append(c.stubs, pb.NewObjectsClient(conn))
	}
	return c
}

// retry tries one server after the other, until one answers.
func (c *client) retry(call func(pb.ObjectsClient) error) error {
	for {
		err := call(c.stubs[0])
		if code := status.Code(err); code != codes.Unavailable && code != codes.DeadlineExceeded {
			return err
		}
		log.Println("trying the next server:", err)
		c.stubs = append(c.stubs[1:], c.stubs[0])
		time.Sleep(time.Second)
	}
}

func (c *client) apply(names ...string) error {
	request := &pb.ApplyRequest{DefaultNamespace: "demo"}
	for _, name := range names {
		object := fmt.Sprintf(`{"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": %q}}`, name)
		request.Objects = append(request.Objects, []byte(object))
	}
	// All attempts have the same id, so the write is done once.
	id := make([]byte, 16)
	if _, err := rand.Read(id); err != nil {
		return err
	}
	ctx := metadata.AppendToOutgoingContext(context.Background(), "pontoon-request-id", hex.EncodeToString(id))
	return c.retry(func(stub pb.ObjectsClient) error {
		ctx, cancel := context.WithTimeout(ctx, timeout)
		defer cancel()
		response, err := stub.Apply(ctx, request)
		if err == nil {
			fmt.Println("applied", response.Revision)
		}
		return err
	})
}

func (c *client) list() error {
	request := &pb.ListRequest{Target: target, Limit: 500}
	return c.retry(func(stub pb.ObjectsClient) error {
		for {
			ctx, cancel := context.WithTimeout(context.Background(), timeout)
			page, err := stub.List(ctx, request)
			cancel()
			if err != nil {
				return err
			}
			for _, item := range page.Items {
				fmt.Println("listed", item.Name, item.Revision)
			}
			if page.ContinueToken == "" {
				c.revision = page.Revision
				return nil
			}
			request.ContinueToken = page.ContinueToken
		}
	})
}

func (c *client) watch(stub pb.ObjectsClient) error {
	request := &pb.WatchRequest{Target: target, FromRevision: c.revision, Bookmarks: true}
	stream, err := stub.Watch(context.Background(), request)
	if err != nil {
		return err
	}
	for {
		switch event, err := stream.Recv(); {
		case err == io.EOF:
			return nil
		case err != nil:
			return err
		case event.Type == pb.WatchEvent_TYPE_BOOKMARK:
			c.revision = event.Revision
		default:
			fmt.Println(event.Type, event.Object.Name, event.Revision)
			c.revision = event.Object.Revision
		}
	}
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func main() {
	if len(os.Args) < 2 {
		log.Fatal("usage: client HOST:PORT...")
	}
	c := connect(os.Args[1:])
	check(c.apply("go-a", "go-b"))
	for {
		err := c.list()
		for err == nil {
			err = c.retry(c.watch)
		}
		// A compacted revision needs a new list.
		if status.Code(err) != codes.OutOfRange {
			log.Fatal(err)
		}
	}
}
