"""chat.py ADDRESS CA: exchanges 20 messages over WebSocket, and fails on any error.

A pod that ends closes the connection in order, and the client then opens another one.
"""
import socket, ssl, sys, time
import websocket

address, authority = sys.argv[1:]
tls = ssl.create_default_context(cafile=authority)


def connect():
    line = tls.wrap_socket(socket.create_connection((address, 443), 60), server_hostname="chat.site.test")
    return websocket.create_connection("wss://chat.site.test/", socket=line)


line = connect()
for number in range(20):
    line.send(str(number))
    kind, answer = line.recv_data()
    if kind == websocket.ABNF.OPCODE_CLOSE:
        line = connect()
    else:
        assert int(answer) == number, answer
    time.sleep(0.1)
line.close()
