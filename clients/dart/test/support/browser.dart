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
<script src="/main.js"></script>
''';

/// Compiles a program to JavaScript, and runs it in Chromium. One runs at a time.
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

  String get _script => '${_programs.directory.path}/main.js';

  Future<Program> open(String path, List<String> defines) async {
    await _programs.run([
      Platform.resolvedExecutable,
      'compile',
      'js',
      '-O2',
      '--no-source-maps',
      ...defines,
      '-o',
      _script,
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
        origin,
      ],
      {'TMPDIR': _programs.directory.path},
    );
  }

  Future<void> close() => _server.close(force: true);

  Future<void> _respond(HttpRequest request) async {
    final response = request.response;
    switch (request.uri.path) {
      case '/print':
        _chromium?.output.writeln(await utf8.decodeStream(request));
      case '/main.js':
        response.headers.contentType = ContentType('text', 'javascript');
        response.add(File(_script).readAsBytesSync());
      default:
        response.headers.contentType = ContentType.html;
        response.write(_page);
    }
    await response.close();
  }
}
