user_agent_parsers:
  - regex: '(tool)/(\d+)\.(\d+)(?:\.(\d+)|)'
    family_replacement: 'The $1'
os_parsers:
  - regex: '(Kettle) (\w+)'
device_parsers:
  - regex: 'kettle (\w+)'
    regex_flag: 'i'
    device_replacement: 'Kettle $1 $2'
