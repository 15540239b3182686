import 'dart:convert';
import 'dart:io';

/// Enough for a compilation on a busy machine.
const _deadline = Duration(minutes: 5);

/// The child processes of a test run, and their temporary directory.
final class Programs {
  final directory = Directory.systemTemp.createTempSync('rollcall-dart-');
  final _started = <Program>[];

  Future<Program> start(List<String> command, [Map<String, String> environment = const {}]) async {
    final process = await Process.start(
      command.first,
      command.sublist(1),
      workingDirectory: directory.path,
      environment: {'PUB_CACHE': '${directory.path}/pub-cache', ...environment},
    );
    return (_started..add(Program(command.take(2).join(' '), process))).last;
  }

  /// Runs a command to its end, and returns its output.
  Future<String> run(List<String> command) async {
    final program = await start(command);
    await program.succeeds();
    return '${program.output}'.trim();
  }

  Future<void> close() async {
    for (final program in _started.reversed) {
      await program.stop();
    }
    directory.deleteSync(recursive: true);
  }
}

final class Program {
  Program(this.name, this.process) {
    final pipes = [process.stdout, process.stderr].map(const Utf8Decoder(allowMalformed: true).bind);
    // The pipes close once the process and all its children have exited.
    _ended = Future.wait(pipes.map((pipe) => pipe.forEach(output.write))).then((_) => _hasEnded = true);
  }

  final String name;
  final Process process;
  final output = StringBuffer();
  late final Future<bool> _ended;
  bool _hasEnded = false;

  /// Waits until the output has [pattern], and returns the match.
  Future<String> prints(Pattern pattern, {Duration within = _deadline}) async {
    final watch = Stopwatch()..start();
    while (true) {
      if (pattern.allMatches('$output').firstOrNull case final match?) return match[0]!;
      if (_hasEnded || watch.elapsed >= within) _fail('did not print "$pattern"');
      await Future<void>.delayed(const Duration(milliseconds: 50));
    }
  }

  Future<void> succeeds() async {
    if (await _exitCode() != 0) _fail('failed');
  }

  Future<void> stop() {
    process.kill(ProcessSignal.sigkill);
    return _exitCode();
  }

  Future<int> _exitCode() =>
      _ended.then((_) => process.exitCode).timeout(_deadline, onTimeout: () => _fail('did not exit'));

  Never _fail(String problem) => throw StateError('$name $problem. Its output:\n$output');
}
