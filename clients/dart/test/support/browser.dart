import 'dart:convert';
import 'dart:io';

import 'programs.dart';

/// Sends what the program prints to the page's server, in order.
const _page = '''
<!doctype html>
<meta charset="utf-8">
<script>
  let sent = Promise.resolve();
  window.dartPrint = (line) => (sent = sent.then(() => fetch('/print', { method: 'POST', body: line })));
  window.onerror = (message) => dartPrint(message);
</script>
''';

const _loaders = {
  'js': '<script src="/main.js"></script>',
  'wasm': '''
<script type="module">
  import { compileStreaming } from '/main.mjs';
  const compiled = await compileStreaming(fetch('/main.wasm'));
  (await compiled.instantiate({})).invokeMain();
</script>
''',
};

/// Compiles a program to `js` or `wasm`, and runs it in Chromium. One runs at a time.
final class Browser {
  Browser._(this._programs, this._server) {
    _server.listen((request) => _respond(request).ignore());
  }

  static Future<Browser> serve(Programs programs) async =>
      Browser._(programs, await HttpServer.bind(InternetAddress.loopbackIPv4, 0));

  final Programs _programs;
  final HttpServer _server;
  Program? _chromium;

  String get origin => 'http://localhost:${_server.port}';

  Future<Program> open(String path, List<String> defines, String target) async {
    await _programs.run([
      Platform.resolvedExecutable,
      'compile',
      target,
      target == 'js' ? '-O2' : '-O0',
      '--no-source-maps',
      ...defines,
      '-o',
      'main.$target',
      path,
    ]);
    final profile = _programs.directory.createTempSync('chromium-').path;
    return _chromium = await _programs.start(
      [
        Platform.environment['CHROMIUM'] ?? 'chromium',
        ...['--headless', '--disable-gpu', '--disable-quic', '--no-first-run', '--log-level=3'],
        ...['--disable-background-networking', '--disable-component-update', '--disable-sync'],
        '--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE localhost, EXCLUDE 127.0.0.1',
        // Chromium does not start as root with its sandbox.
        if (await _programs.run(['id', '-u']) == '0') '--no-sandbox',
        '--user-data-dir=$profile',
        '$origin/?$target',
      ],
      {'TMPDIR': _programs.directory.path},
    );
  }

  Future<void> close() => _server.close(force: true);

  Future<void> _respond(HttpRequest request) async {
    final response = request.response;
    final Uri(:path, :query) = request.uri;
    switch (path) {
      case '/print':
        _chromium?.output.writeln(await utf8.decodeStream(request));
      case '/main.js' || '/main.mjs' || '/main.wasm':
        response.headers.set('content-type', path.endsWith('wasm') ? 'application/wasm' : 'text/javascript');
        response.add(File('${_programs.directory.path}$path').readAsBytesSync());
      default:
        response.headers.contentType = ContentType.html;
        response.writeAll([_page, ?_loaders[query]]);
    }
    await response.close();
  }
}
