<?php
// Runs inside Roundcube. Each line of input names a function `action_…`, which runs one of
// Roundcube's scripts or pages, or calls what they call. Nothing connects to a mail server.

const HOST = 'webmail.invalid';
const VISITORS = ['perpetua', 'radomir', 'saoirse', 'tiberius', 'ulrike', 'vasco', 'wanjiru'];

define('INSTALL_PATH', getenv('INSTALL_PATH'));
require_once INSTALL_PATH . 'program/include/clisetup.php';

// Lets a page run without a browser.
class no_output {
    public function __call($name, $arguments) {}
}

function any_of(array $items) {
    return $items[array_rand($items)];
}

function log_in(string $name): rcube_contacts {
    global $rcmail;
    // The configuration has the preferences of the last user.
    $rcmail->config = new rcube_config();
    $rcmail->set_user(rcube_user::query("$name@" . HOST, HOST));
    return new rcube_contacts($rcmail->get_dbh(), $rcmail->user->ID);
}

function person(?string $surname = null): array {
    $first = any_of(['Xenia', 'Yusuf', 'Zofia', 'Anselm', 'Bruna']);
    $surname ??= any_of(['Okafor', 'Lindqvist', 'Tanaka', 'Moreau']);
    $email = strtolower("$first.$surname") . mt_rand(1, 9999) . '@friends.invalid';
    return ['name' => "$first $surname", 'firstname' => $first] + compact('surname', 'email');
}

function add_contact(rcube_contacts $book, ?string $surname = null): void {
    $id = $book->insert(person($surname)) ?: throw new Exception('The contact is not saved.');
    if (mt_rand(0, 1) && $groups = $book->list_groups()) {
        $book->add_to_group(any_of($groups)['ID'], $id);
    }
}

function collect_recipient(): void {
    global $rcmail;
    $type = rcube_addressbook::TYPE_RECIPIENT;
    (new rcube_addresses($rcmail->get_dbh(), $rcmail->user->ID, $type))->insert(person());
}

function action_ready(): void {}

function action_fixtures(): void {
    rcmail_utils::db_init(INSTALL_PATH . 'SQL');
    $absent = array_map(fn($number) => "colleague$number", range(1, 16));
    foreach (['ottoline', ...VISITORS, ...$absent] as $name) {
        $user = rcube_user::create("$name@" . HOST, HOST);
        $book = log_in($name);
        $user->save_prefs(['timezone' => any_of(['Europe/Lisbon', 'Africa/Nairobi'])], true);
        array_map([$book, 'create_group'], ['Relatives', 'Choir']);
        foreach (range(1, in_array($name, $absent) ? 2 : 15) as $_) {
            add_contact($book);
        }
        collect_recipient();
    }
    add_contact(log_in('perpetua'), 'Quackenbush');
}

function action_visit(): void {
    global $rcmail;
    $book = log_in(any_of(VISITORS));
    $contact = any_of($book->list_records()->records);
    match (mt_rand(1, 10)) {
        1, 2, 3 => $rcmail->user->touch(),
        4, 5 => collect_recipient(),
        6, 7 => add_contact($book),
        8 => $book->update($contact['ID'], ['phone:home' => [(string) mt_rand()]] + $contact),
        9 => $book->delete([$contact['ID']]),
        10 => $rcmail->user->save_prefs(['mail_pagesize' => mt_rand(20, 200)], true),
    };
}

function action_delete_user(): void {
    $_SERVER['argv'] = ['deluser.sh', '--host=' . HOST, 'ottoline@' . HOST];
    require INSTALL_PATH . 'bin/deluser.sh';
}

// An import with a tick at "Replace the entire address book".
function action_replace_contacts(): void {
    global $rcmail;
    log_in('perpetua');
    $cards = '';
    foreach (range(1, 8) as $_) {
        ['firstname' => $first, 'surname' => $last, 'email' => $email] = person();
        $cards .= "BEGIN:VCARD\r\nVERSION:3.0\r\nN:$last;$first;;;\r\nFN:$first $last\r\n"
            . "EMAIL:$email\r\nCATEGORIES:Conference\r\nEND:VCARD\r\n";
    }
    file_put_contents('upload.vcf', $cards);
    $_FILES = ['_file' => ['tmp_name' => ['upload.vcf'], 'error' => [0]]];
    $_POST = ['_replace' => '1', '_target' => '0', '_groups' => '1'];
    $rcmail->output = new no_output();
    (new rcmail_action_contacts_import())->run();
}

// moduserprefs.sh without --user.
function action_set_preference(): void {
    rcmail_utils::mod_pref('timezone', 'Pacific/Auckland');
}

mt_srand(1);
while ($line = fgets(STDIN)) {
    ob_start();
    try {
        ('action_' . strtr(trim($line), '-', '_'))();
        $answer = ($why = $rcmail->get_dbh()->is_error()) ? json_encode($why) : 'ok';
    } catch (Exception $error) {
        $answer = json_encode($error->getMessage());
    }
    fwrite(STDERR, ob_get_clean());
    echo "$answer\n";
}
