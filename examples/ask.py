"""
Prints the leader and the epoch, and verifies a token, using the local HTTP API and only the standard library.

  python3 examples/ask.py /var/lib/isochron/validator-1 TOKEN    # TOKEN is the base64 text from issue_mat_token
"""
import http.client, json, pathlib, socket, sys, time

node, token = pathlib.Path(sys.argv[1]), sys.argv[2]
headers = {'Authorization': 'Bearer ' + (node / 'service.token').read_text().strip()}

def ask(method, body=None):
    service = http.client.HTTPConnection('localhost')
    service.sock = socket.socket(socket.AF_UNIX)
    service.sock.settimeout(15)
    service.sock.connect(str(node / 'service.sock'))
    service.request('GET' if body is None else 'POST', '/v1/' + method, json.dumps(body or {}), headers)
    reply = service.getresponse()
    if reply.getheader('Retry-After'):    # the node is starting
        time.sleep(int(reply.getheader('Retry-After')))
        return ask(method, body)
    return json.load(reply)

current = ask('get_current_epoch')
print('leads:', current['clusterHead'])
print('epoch:', current['epoch'])
print('token:', ask('verify_mat_token', {'token': token}).get('reason'))
