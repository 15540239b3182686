// Starts a node, and runs suite.dart and the examples against it: on the VM, or with the argument `browser` in Chromium.
import 'dart:convert';
import 'dart:io';

import 'support/browser.dart';
import 'support/programs.dart';

final dart = Platform.resolvedExecutable;
final rollcall = Platform.environment['ROLLCALL']!;

Future<void> main(List<String> arguments) async {
  final programs = Programs();
  final browser = arguments.contains('browser') ? await Browser.serve(programs) : null;
  try {
    final url = await startNode(programs, browser?.origin);
    final token = await programs.run([rollcall, 'token', 'alice', '--rooms', 'lobby']);
    final bobToken = await programs.run([rollcall, 'token', 'bob', '--rooms', 'lobby']);
    final defines = ['-DROLLCALL_URL=$url', '-DROLLCALL_TOKEN=$token', '-DBOB_TOKEN=$bobToken'];
    Future<Program> start(String path, [String target = 'js']) =>
        browser?.open(path, defines, target) ?? programs.start([dart, 'run', '--enable-asserts', ...defines, path]);

    // Each compiler orders microtasks in its own way.
    for (final target in browser == null ? ['vm'] : ['js', 'wasm']) {
      final suite = await start(File('test/suite.dart').absolute.path, target);
      await suite.prints(RegExp(r'\d+ tests passed'));
      stdout.write('-- $target\n${suite.output}');
      await suite.prints(', 0 failed', within: Duration.zero);
      // A timer or socket that outlives its client would keep the VM running.
      await (browser == null ? suite.succeeds() : suite.stop());
    }

    await programs.start([rollcall, 'connect', 'bob', 'alice', '--url', url]);
    final example = await start(await installReadmeExample(programs));
    await example.prints('bob is online');
    print("ok   README's example runs from an empty project ${browser == null ? 'on the VM' : 'in Chromium'}");
    if (browser == null) await runTerminalExample(programs, {'ROLLCALL_URL': url, 'ROLLCALL_TOKEN': token});
  } finally {
    await programs.close();
    await browser?.close();
  }
}

/// Starts a node where alice is in a group of more than one page, and returns its URL.
Future<String> startNode(Programs programs, String? origin) async {
  final node = await programs.start(
    [rollcall, 'serve', '--http', '127.0.0.1:0', '--peer', '127.0.0.1:0', if (origin != null) '--allow-origin=$origin'],
    {'ROLLCALL_CLUSTER__PARTITIONS': '4', 'ROLLCALL_PRESENCE__ROOM_PROFILES': 'true'},
  );
  final url = await node.prints(RegExp(r'http://127\.0\.0\.1:\d+(?=\D)'));
  final token = await programs.run([rollcall, 'token', 'backend', '--scope', 'service']);
  final members = ['alice', for (var index = 1; index < 150; index++) 'm$index'];
  await programs.run([
    ...['curl', '--silent', '--show-error', '--fail', '--retry', '30', '--oauth2-bearer', token],
    ...[
      '--json',
      jsonEncode({'add': members}),
      '$url/v1/groups/acme/members',
    ],
  ]);
  return url;
}

/// Creates a project from README's first blocks, which depends on a git repository with this package's working tree.
Future<String> installReadmeExample(Programs programs) async {
  final readme = File('README.md').readAsStringSync();
  String block(String language) => RegExp('```$language\n(.*?)```', dotAll: true).firstMatch(readme)![1]!;
  final (repository, app) = ('${programs.directory.path}/rollcall.git', '${programs.directory.path}/app');
  final package = Directory('$repository/clients/dart')..createSync(recursive: true);
  await programs.run(['cp', '-R', Directory('lib').absolute.path, File('pubspec.yaml').absolute.path, package.path]);
  for (final command in [
    'init',
    'add .',
    '-c user.name=test -c user.email=test@example.com commit --no-gpg-sign -m test',
  ]) {
    await programs.run(['git', '-C', repository, ...command.split(' ')]);
  }
  Directory('$app/bin').createSync(recursive: true);
  File(
    '$app/pubspec.yaml',
  ).writeAsStringSync(block('yaml').replaceFirst('https://git.example.com/rollcall.git', repository));
  File('$app/bin/main.dart').writeAsStringSync(block('dart'));
  await programs.run([dart, 'pub', 'get', '--directory', app]);
  return '$app/bin/main.dart';
}

Future<void> runTerminalExample(Programs programs, Map<String, String> environment) async {
  final terminal = await programs.start([dart, File('example/terminal.dart').absolute.path], environment);
  terminal.process.stdin.writeln('join lobby\nfollow acme\naway lunch');
  await terminal.prints('lobby: alice');
  await terminal.prints('acme: alice is away');
  terminal.process.stdin.writeln('quit');
  await terminal.succeeds();
  print('ok   the terminal example runs its commands and exits');
}
